import type { UnsignedBackup } from '../../../catalog/sign-existing.ts';
import { refused } from '../../../errors.ts';
import { clusterText } from '../../../util/names.ts';
import { count } from '../../../util/words.ts';
import { command } from '../../../util/quote.ts';
import { FACT_EXIT_CODES } from '../../facts.ts';
import { YES } from '../../flags.ts';
import { confirm } from '../../output/prompt.ts';
import { type Column, table } from '../../output/table.ts';
import { labelled, render } from '../../output/text.ts';
import { withBackups } from '../../selection.ts';
import { defineCommand } from '../../command.ts';

export const definition = defineCommand({
  description:
    'Signs backups that the key in --signing-key-file has not signed: older backups, or those signed by a key that you are rotating out. The snapshots are not read. By signing, you vouch for these backups, so review the list before you confirm.\nWithout an ID, the command signs all such backups, and previously accepted generations. docs/guides/encryption.md explains the keys.',
  exitCodes: { ...FACT_EXIT_CODES, 14: 'not confirmed, or the manifests of the backup differ between stores' },
  examples: [
    ['etcd-warden sign --cluster prod', 'with a new signing key: lists the older backups and asks for confirmation'],
    ['etcd-warden sign 20261122T100000123Z-k3f9qa', 'sign one backup'],
  ],
  mainFlags: ['signing-key-file', 'dry-run', 'yes', 'from', 'cluster'],
  options: [['--dry-run', 'only show which backups would be signed'], YES],
  shows: ['signing-key-file', 'signing-trusted'],
  hasSideEffects: true,
  run: async (invocation) =>
    withBackups(invocation, async ({ stores, cluster, settings }) => {
      const { options, context, json, output, arguments: args } = invocation;
      const [id] = args;
      const { factContext, loadTrustedSigner, trustOf } = await import('../../../catalog/signing.ts');
      const { findUnsigned, signBackup, signGenerations } = await import('../../../catalog/sign-existing.ts');
      const signer = loadTrustedSigner(settings);
      const unsigned = await findUnsigned(stores, cluster, signer, trustOf(settings), context.signal);
      const chosen = unsigned.backups.filter(({ backup }) => id === undefined || backup.id.startsWith(id));
      const usable = chosen.filter(({ objects }) => objects !== undefined);
      const differing = chosen.filter(({ objects }) => objects === undefined).map(({ backup }) => backup.id);
      const notes = differing.map((each) => `${each} is skipped: its manifests differ between the stores, or cannot be read`);
      const ids = usable.map(({ backup }) => backup.id);
      const result = { cluster, publicKey: signer.publicKey, left: differing };
      if (unsigned.isEmpty) {
        const { describeMissingBackups } = await import('./list.ts');
        return { json: { ...result, signed: [] }, text: await describeMissingBackups(cluster, stores, context) };
      }
      if (usable.length === 0) {
        if (id !== undefined && differing.length > 0) throw refused(notes[0]!, `compare them: \`${command('etcd-warden', 'show', id)}\``);
        const done = id === undefined ? 'every backup' : `every backup whose ID starts with ${id}`;
        return { json: { ...result, signed: [] }, text: [`nothing to sign: this key has signed ${done}`, labelled('note', notes)] };
      }
      const listed = table(COLUMNS, usable);
      if (options.dryRun === true) return { json: { ...result, signed: [], unsigned: ids }, text: [listed, labelled('note', notes)] };
      if (!json && options.yes !== true) output.err(render([listed, labelled('note', notes)], output.errWidth));
      const action = `sign ${count(usable.length, 'backup')}`;
      await confirm(invocation, action, `${action} of ${clusterText(cluster)} as yours?`);
      const facts = { ...factContext(invocation.context, cluster), signer };
      const failed = new Set<string>();
      for (const each of usable)
        for (const { store, error } of await signBackup(stores, each, facts))
          if (error !== undefined) failed.add(`not recorded on ${store}: ${error.message}`);
      if (id === undefined) await signGenerations(stores, cluster, unsigned, facts);
      return {
        exitCode: failed.size === 0 ? 0 : 3,
        json: { ...result, signed: ids },
        text: [`signed ${count(ids.length, 'backup')} of ${clusterText(cluster)}`, [...failed], labelled('note', notes)],
      };
    }),
});

const COLUMNS: readonly Column<UnsignedBackup>[] = [
  { title: 'ID', value: ({ backup }) => backup.id },
  { title: 'SIGNED', value: ({ trusted }) => (trusted ? 'by another trusted key' : 'no') },
  { title: 'CLUSTER ID', value: ({ backup }) => backup.manifest.clusterId },
  { title: 'REVISION', type: 'number', value: ({ backup }) => backup.manifest.revision },
  { title: 'SIZE', type: 'bytes', spare: 1, value: ({ backup }) => backup.manifest.plain.bytes },
  { title: 'TAKEN FROM', value: ({ backup: { manifest } }) => manifest.member?.endpoint ?? manifest.imported?.name },
  { title: 'LABEL', wrap: true, spare: 2, value: ({ backup }) => backup.manifest.label },
];
