/** Formats the first step for a receiver that gets one line. The title of a step may refer to its commands, so none is dropped in silence. */
import { lineOf, locationSuffix } from '../step.ts';
import { configFlagsOf, type KnownConfig } from '../suggest/config-flags.ts';
import { command, optionalFlag } from '../util/quote.ts';
import type { Condition } from './types.ts';

/** Longer commands would displace other problems from the notification. */
const MAX_COMMANDS_LENGTH = 600;
/** A pointer that is too long gives up these lists, first those that protect no new backup. Host files need recipients. */
const OMISSIONS = [[], ['--signing-trusted'], ['--signing-trusted', '--recipients', '--backup-files']] as const;

export interface NextStepTexts {
  /** Always used if no longer text has room. */
  readonly short: string;
  /** The best text comes first. */
  readonly longer: readonly string[];
}

/** Adds the flags for a pointer to `doctor`. A watched cluster needs only the file. */
export function withDoctorFlags(conditions: readonly Condition[], config: KnownConfig): Condition[] {
  return conditions.map((condition) => {
    const { cluster: name, steps = [] } = condition;
    if (name === undefined || steps.length === 0) return condition;
    const cluster = config.clusters[name];
    if (cluster === undefined) return { ...condition, doctorFlags: optionalFlag('--config', config.file) };
    return { ...condition, doctorFlags: configFlagsOf(config, cluster)(['doctor', '--cluster', name]) };
  });
}

export function nextStepTexts(condition: Condition): NextStepTexts | undefined {
  const [step] = condition.steps ?? [];
  if (step === undefined) return undefined;
  const action = `${step.title}${locationSuffix(step)}`;
  const lines = step.commands.map(lineOf);
  if (lines.length === 0) return { short: action, longer: [] };
  const commands = lines.length === 1 ? lines.join('') : lines.map((line) => `\`${line}\``).join(', ');
  const whole = `${action}: ${commands}`;
  // On one line, a file or a script of several lines would no longer work.
  const isOneLine = !commands.includes('\n');
  if (isOneLine && commands.length <= MAX_COMMANDS_LENGTH) return { short: whole, longer: [] };

  const pointers = OMISSIONS.map((omitted) => pointerOf(condition, omitted));
  const shortPointer = pointers.find((pointer) => pointer.length <= MAX_COMMANDS_LENGTH) ?? pointers.at(-1)!;
  const longerPointers = pointers.slice(0, pointers.indexOf(shortPointer)).map((pointer) => `${action}; ${pointer}`);
  const isSingleCommand = isOneLine && lines.length === 1;
  return { short: `${action}; ${shortPointer}`, longer: isSingleCommand ? [whole, ...longerPointers] : longerPointers };
}

/** @param omitted flags that take a value */
function pointerOf({ cluster, doctorFlags = [] }: Condition, omitted: readonly string[]): string {
  const kept = doctorFlags.filter((word, index) => !omitted.includes(word) && !omitted.includes(doctorFlags[index - 1] ?? ''));
  const pointer = `\`${command('etcd-warden', 'doctor', ...optionalFlag('--cluster', cluster), ...kept)}\` prints this step in full`;
  const lost = omitted.filter((flag) => doctorFlags.includes(flag));
  return lost.length === 0 ? pointer : `${pointer}. First add the daemon's ${lost.join(', ')}, for which this notification has no room`;
}
