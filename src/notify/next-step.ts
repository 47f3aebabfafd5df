/** Formats the first step for a receiver that gets one line. The title of a step may refer to its commands, so none is dropped in silence. */
import { lineOf, locationSuffix, type Step } from '../step.ts';
import { command, optionalFlag } from '../util/quote.ts';

/** Longer commands would displace other problems from the notification, or be cut off in the middle. */
const MAX_COMMANDS_LENGTH = 600;

export function nextStepText([step]: readonly Step[], cluster: string | undefined): string | undefined {
  if (step === undefined) return undefined;
  const action = `${step.title}${locationSuffix(step)}`;
  const lines = step.commands.map(lineOf);
  if (lines.length === 0) return action;
  const commands = lines.length === 1 ? lines.join('') : lines.map((line) => `\`${line}\``).join(', ');
  // On one line, a file or a script of several lines would no longer work.
  const fits = commands.length <= MAX_COMMANDS_LENGTH && !commands.includes('\n');
  if (fits) return `${action}: ${commands}`;
  const doctor = command('etcd-warden', 'doctor', ...optionalFlag('--cluster', cluster));
  return `${action}; \`${doctor}\` prints this step in full`;
}
