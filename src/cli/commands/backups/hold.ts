import { findBackup } from '../../../catalog/find.ts';
import { FACT_EXIT_CODES, factResult } from '../../facts.ts';
import { command } from '../../../util/quote.ts';
import { hintLine } from '../../output/text.ts';
import { withCatalog } from '../../selection.ts';
import { defineCommand } from '../../command.ts';
import { factContext } from '../../../catalog/signing.ts';

export const definition = defineCommand({
  description:
    'Protects a backup from pruning and deletion until you run `release`, regardless of the retention rules. The hold is recorded in the stores, so it applies to every daemon.',
  exitCodes: { 3: `${FACT_EXIT_CODES[3]}; or every store that has the backup will expire it` },
  examples: [['etcd-warden hold latest --reason "before upgrade to 3.6"', '`list` shows the reason']],
  mainFlags: ['reason', 'from', 'cluster'],
  options: [['--reason <text>', 'why the backup must be kept']],
  hasSideEffects: true,
  run: async (invocation) =>
    withCatalog(
      invocation,
      async ({ stores, catalog }) => {
        const { holdBackup } = await import('../../../catalog/removal/hold.ts');
        const backup = findBackup(catalog, invocation.arguments[0]!);
        const reason = invocation.options.reason ?? '';
        const outcomes = await holdBackup(stores, backup, reason, factContext(invocation.context, backup.cluster));
        const { dayOf, holdOutlookOf } = await import('../../../catalog/lifecycle.ts');
        const { id } = backup;
        const outlook = holdOutlookOf(catalog, backup);
        if (outlook.kind === 'lasts') {
          const result = factResult({ id, held: true, reason }, `${id} is held until it is released`, outcomes);
          return { ...result, text: [result.text, outlook.warnings.map((warning) => `warning: ${warning}`)] };
        }
        const expiry = `${id} is held, but every store that has it expires it, the last as early as ${dayOf(outlook.atMs)}`;
        const result = factResult({ id, held: true, reason, expires: new Date(outlook.atMs).toISOString() }, expiry, outcomes);
        const hint = `copy it, with its hold, to a store that expires nothing: \`${command('etcd-warden', 'copy', id, '--to', 'STORE')}\``;
        return { ...result, exitCode: 3, text: [result.text, hintLine(hint)] };
      },
      { onNewerName: 'refuse' },
    ),
});
