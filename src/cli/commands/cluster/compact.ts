import { parseHistory } from '../../../util/units.ts';
import { usageError } from '../../../errors.ts';
import { DRY_RUN, YES } from '../../flags.ts';
import { defineCommand } from '../../command.ts';

export const MAINTENANCE_EXIT_CODES = { 11: 'another process is working on the cluster', 14: 'refused by a safety rule' };

export const definition = defineCommand({
  description:
    'Removes old revisions of all keys, and waits until every member has finished. Some history is always kept, because watches and paginated lists need it. The database files do not shrink: use `defrag` for that.\nThe command shows its plan and asks for confirmation before it changes anything.',
  exitCodes: MAINTENANCE_EXIT_CODES,
  examples: [
    ['etcd-warden compact --keep 10000 --endpoints 127.0.0.1:2379', 'keep the newest 10000 revisions'],
    ['etcd-warden compact --keep 10m --dry-run', 'show the plan for keeping 10 minutes of history'],
  ],
  mainFlags: ['keep', 'dry-run', 'yes', 'endpoints', 'cluster'],
  options: [['--keep <history>', 'number of revisions to keep, or a duration such as 10m (default: --keep-history)'], DRY_RUN, YES],
  shows: ['metrics-url', 'quota'],
  hasSideEffects: true,
  changesEtcd: () => true,
  async run(invocation) {
    const text = invocation.options.keep;
    const keep = parseHistory(text);
    if (text !== undefined && keep === undefined)
      throw usageError(`--keep must be a number of revisions such as 10000, or a duration such as 10m, not ${JSON.stringify(text)}`);
    const { runManualMaintenance } = await import('../../maintenance/manual-maintenance.ts');
    return runManualMaintenance(invocation, { kind: 'compact', yes: true, ...(keep === undefined ? {} : { keep }) });
  },
});
