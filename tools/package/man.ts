/** Writes the man page. */
import type { CommandDescription } from '../../src/cli/help/completion.ts';
import type { CommandFlag } from '../../src/cli/help/flags.ts';
import { EXIT_CODES } from '../../src/cli/help/text.ts';
import { version } from '../../src/version.ts';

export function manPage(commands: readonly CommandDescription[]): string {
  const textOf = ({ option, describe }: CommandFlag): string => `${option.flags} ${describe()}`;
  const globalFlags = commands.find(({ name }) => name === 'completion')!.flags;
  const commandFlags = ({ flags }: CommandDescription): readonly CommandFlag[] =>
    flags.filter((flag) => !globalFlags.map(textOf).includes(textOf(flag)));
  return [
    `.TH ETCD\\-WARDEN 1 "" "etcd\\-warden ${version}"`,
    '.SH NAME',
    'etcd\\-warden \\- back up, restore and maintain etcd clusters',
    '.SH SYNOPSIS',
    '.B etcd\\-warden',
    '.I COMMAND',
    '.RI [ ARGUMENT ]',
    '.RI [ OPTIONS ]',
    '.SH OPTIONS',
    'Every command accepts these options. The section on config lists all configuration flags.',
    ...globalFlags.flatMap(flagLines),
    '.SH COMMANDS',
    ...commands.flatMap((command) => [
      `.SS ${roff(`${command.name} ${command.arguments ?? ''}`.trim())}`,
      ...command.description.split('\n').flatMap((paragraph) => ['.PP', roff(paragraph)]),
      ...commandFlags(command).flatMap(flagLines),
      ...Object.entries(command.exitCodes ?? {}).flatMap(([code, meaning]) => ['.TP', `exit code ${code}`, roff(meaning)]),
      ...command.examples.flatMap(([line, comment]) => ['.PP', roff(`${comment}:`), '.RS 4', '.nf', roff(line), '.fi', '.RE']),
    ]),
    '.SH EXIT STATUS',
    ...Object.entries(EXIT_CODES).flatMap(([code, meaning]) => ['.TP', code, roff(meaning)]),
    '.SH FILES',
    ...tagged('/etc/etcd-warden/config.yaml', 'the configuration file'),
    ...tagged('/var/lib/etcd-warden', 'state, and the backups of the example configuration'),
    ...tagged('/usr/share/doc/etcd-warden', 'the manual'),
    '',
  ].join('\n');
}

function flagLines({ option, describe }: CommandFlag): string[] {
  return ['.TP', `\\fB${roff(option.flags)}\\fR`, roff(describe())];
}

function tagged(tag: string, text: string): string[] {
  return ['.TP', roff(tag), roff(text)];
}

/** Escapes text for roff, which treats a line that starts with a period or a quote as a command. */
function roff(text: string): string {
  return text.replaceAll('\\', '\\e').replaceAll('-', '\\-').replace(/^[.']/gm, '\\&$&');
}
