/** Implements `member restart`. */
import { resolve } from 'node:path';
import { ERRORS, usageError } from '../../errors.ts';
import { planRestart } from '../../member/restart/restart.ts';
import { refusedBy } from '../../member/rules.ts';
import type { SettingChange } from '../../platform/service/settings-text.ts';
import { durationOption, type CommandResult } from '../command.ts';
import type { MemberInvocation } from './flags.ts';
import { confirm } from '../output/prompt.ts';
import { render } from '../output/text.ts';
import { chosenCluster } from '../selection.ts';
import { gatesJson, gatesText } from './members.ts';

const CATCH_UP_TIMEOUT_MS = 30 * 60_000;

export async function restart(invocation: MemberInvocation): Promise<CommandResult> {
  const { arguments: args, options, loaded, context, output } = invocation;
  const cluster = chosenCluster(loaded);
  const { staticPod } = options;
  const request = {
    cluster,
    member: args[1],
    unit: options.unit,
    staticPod: staticPod && resolve(staticPod),
    changes: (options.set ?? []).map(changeOf),
    timeoutMs: durationOption(invocation, 'startTimeout', 1) ?? CATCH_UP_TIMEOUT_MS,
  };
  const plan = await planRestart(request, context);
  const { name, label, gates, affectsClients, edits } = plan;
  const dryRun = options.dryRun === true;
  const json = (outcome: string): unknown => ({
    cluster,
    action: 'restart',
    dryRun,
    outcome,
    member: { name },
    gates: gatesJson(gates),
    edits,
  });
  const what = `restart ${name} (${label})`;
  if (refusedBy(gates).length > 0)
    return { exitCode: ERRORS.refused.exit, json: json('refused'), text: [`REFUSED: ${what}`, gatesText(gates, 'refused')] };
  if (dryRun)
    return {
      json: json('planned'),
      text: [`this command would ${what}`, edits.map((path) => `it would change ${path}`), gatesText(gates, 'overridden', 'warned')],
    };
  const warnings = gatesText(gates, 'warned');
  // The operator must see them while etcd still runs, and also if the command cannot connect afterwards.
  if (affectsClients) output.err(render(warnings, output.errWidth));
  const danger = gates.find(({ verdict }) => verdict === 'overridden')?.message;
  if (danger !== undefined) await confirm(invocation, `${what}; ${danger}`, `${what}? Danger: ${danger}.`);
  // A lost SSH connection must not leave etcd stopped.
  process.on('SIGHUP', ignore);
  const pending = await plan.run().finally(() => process.off('SIGHUP', ignore));
  return {
    json: json(pending === undefined ? 'done' : 'started'),
    text: [
      affectsClients ? [] : warnings,
      edits.map((path) => `changed ${path}; the original is next to it`),
      pending === undefined ? `${name} was restarted, and has caught up` : `${name} was restarted, but has not caught up: ${pending}`,
    ],
  };
}

const ignore = (): void => undefined;

/** With these, etcd would start as another member or on other data. */
const IDENTITY_FLAGS = ['name', 'data-dir', 'wal-dir', 'config-file'];

function changeOf(text: string): SettingChange {
  // The value goes into units, environment files and YAML without quoting.
  const [, flag, value] = /^-{0,2}([a-z][a-z\d-]*)=([\w.,:/=@+[\]-]*)$/.exec(text) ?? [];
  if (flag === undefined)
    throw usageError(
      `--set needs FLAG=VALUE without spaces or quotes, not ${JSON.stringify(text)}`,
      'for example --set quota-backend-bytes=8589934592',
    );
  if (IDENTITY_FLAGS.includes(flag)) throw usageError(`--set cannot change ${flag}`, 'the member would lose its identity or its data');
  return { flag, value: value || undefined };
}
