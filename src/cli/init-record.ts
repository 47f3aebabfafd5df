/** The output of `init --record`. */
import { type Flags, mergeGiven } from '../config/load/given-values.ts';
import { OPTIONS } from '../config/options/table.ts';
import { usageError } from '../errors.ts';
import { updateRecord } from '../init/etcd-record.ts';
import type { CommandResult } from './command.ts';
import { verbatim } from './output/text.ts';

const SETUP_FLAGS = ['to', 'encrypt', 'acceptCluster'];

export async function initRecord(flags: Flags, signal: AbortSignal): Promise<CommandResult> {
  const hasSetupFlag = SETUP_FLAGS.some((name) => flags[name] !== undefined) || mergeGiven(OPTIONS.cluster, { env: {}, flags }).size > 0;
  if (hasSetupFlag)
    throw usageError('--record changes no configuration, so it takes no options for one', 'run `etcd-warden init --record`');
  const dryRun = flags['dryRun'] === true;
  const { files, start } = await updateRecord(dryRun, signal);
  const verb = dryRun ? 'would write' : 'wrote';
  return {
    json: { files, start, dryRun },
    text: [
      files.map(({ path, existed }) => `${existed ? 'unchanged:' : verb} ${path}`),
      !dryRun && start !== undefined && ['', 'Apply the drop-ins:', verbatim(`  ${start}`)],
    ],
  };
}
