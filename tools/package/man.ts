/** Writes the man page. */
import { EXIT_CODES } from '../../src/cli/program.ts';
import { version } from '../../src/version.ts';
import type { CommandDescription, Flag } from './commands.ts';

export function manPage(commands: readonly CommandDescription[]): string {
  const globalFlags = commands[0]!.flags.filter(({ name }) => commands.every(({ flags }) => flags.some((flag) => flag.name === name)));
  const commandFlags = ({ flags }: CommandDescription): readonly Flag[] =>
    flags.filter(({ name }) => globalFlags.every((flag) => flag.name !== name));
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
    'Every command accepts these options. Every configuration option is also a flag: see etcd\\-warden config docs',
    ...globalFlags.flatMap(flagLines),
    '.SH COMMANDS',
    ...commands.flatMap((command) => [
      `.SS ${roff(command.usage)}`,
      ...command.description.split('\n').flatMap((paragraph) => ['.PP', roff(paragraph)]),
      ...commandFlags(command).flatMap(flagLines),
      ...Object.entries(command.exitCodes).flatMap(([code, meaning]) => ['.TP', `exit code ${code}`, roff(meaning)]),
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

function flagLines({ name, value, description }: Flag): string[] {
  return ['.TP', `\\fB${roff(name)}\\fR${value === undefined ? '' : ` \\fI${roff(value)}\\fR`}`, roff(description)];
}

function tagged(tag: string, text: string): string[] {
  return ['.TP', roff(tag), roff(text)];
}

/** Escapes text for roff, which treats a line that starts with a period or a quote as a command. */
function roff(text: string): string {
  return text.replaceAll('\\', '\\e').replaceAll('-', '\\-').replace(/^[.']/gm, '\\&$&');
}
