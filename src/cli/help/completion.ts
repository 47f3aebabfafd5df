/** Generates shell completions for commands, their first arguments and their flags. In other positions, the shells complete file names. */
import { quote } from '../../util/quote.ts';
import type { CommandDefinition, CommandEntry } from '../command.ts';
import { type CommandFlag, commandFlags } from './flags.ts';

export interface CommandDescription extends CommandEntry, CommandDefinition {
  /** The flags that the help shows. */
  readonly flags: readonly CommandFlag[];
}

export function describeCommands(commands: readonly CommandEntry[]): Promise<CommandDescription[]> {
  const described = commands.map(async (entry) => {
    const { definition } = await entry.load();
    const command = { ...entry, ...definition };
    return { ...command, flags: commandFlags(command).filter(({ heading }) => heading !== undefined) };
  });
  return Promise.all(described).then((all) => all.filter(({ hidden }) => hidden !== true));
}

/** Flags may precede the command, so each script takes the first word that names a command. */
export const COMPLETIONS = { bash, zsh, fish };

function bash(commands: readonly CommandDescription[]): string {
  const cases = commands.map(
    ({ name, choices = [], flags }) =>
      `      ${name}) choices='${choices.join(' ')}' flags='${flags.map(({ option }) => option.long).join(' ')}'; break ;;`,
  );
  return `# etcd-warden completion for bash
_etcd_warden() {
  local at word=\${COMP_WORDS[COMP_CWORD]} choices='${commands.map(({ name }) => name).join(' ')}' flags=--version words=
  for ((at = 1; at < COMP_CWORD; at++)); do
    case \${COMP_WORDS[at]} in
${cases.join('\n')}
    esac
  done
  if [[ $word == -* ]]; then words="$flags --help"
  elif ((at >= COMP_CWORD - 1)) && [[ \${COMP_WORDS[COMP_CWORD - 1]} != [-=]* ]]; then words=$choices
  fi
  COMPREPLY=($(compgen -W "$words" -- "$word" || true))
}
complete -o bashdefault -o default -F _etcd_warden etcd-warden`;
}

function zsh(commands: readonly CommandDescription[]): string {
  const cases = commands.map(({ name, choices, flags }) => {
    const specs = flags.map(({ option: { long, required }, describe }) => {
      const text = describe().replaceAll(/[[\]\\]/g, '\\$&');
      return required ? `*${long}=[${text}]:value:_files` : `*${long}[${text}]`;
    });
    const first = choices === undefined ? [] : [`1:action:(${choices.join(' ')})`];
    return `    ${name}) _arguments ${[...specs, '--help', ...first, '*:file:_files'].map(quote).join(' \\\n      ')} ;;`;
  });
  return `#compdef etcd-warden
_etcd-warden() {
  local -a commands=(${commands.map(({ name, summary }) => quote(`${name}:${summary}`)).join('\n    ')})
  local at=\${words[(i)(${commands.map(({ name }) => name).join('|')})]}
  if (( at >= CURRENT )); then
    if [[ $words[CURRENT-1] == -* ]]; then _files; else _describe command commands; fi
    return
  fi
  shift $((at - 1)) words
  (( CURRENT -= at - 1 ))
  case $words[1] in
${cases.join('\n')}
  esac
}
# The file is either autoloaded from fpath, or sourced.
if [[ $funcstack[1] == _etcd-warden ]]; then _etcd-warden "$@"; else compdef _etcd-warden etcd-warden; fi`;
}

function fish(commands: readonly CommandDescription[]): string {
  const quoted = (text: string): string => `'${text.replaceAll(/['\\]/g, '\\$&')}'`;
  const lines = commands.flatMap(({ name, summary, choices, flags }) => [
    `-n 'not __etcd_warden_is' -f -a ${name} -d ${quoted(summary)}`,
    ...(choices === undefined
      ? []
      : [`-n '__etcd_warden_is ${name}; and test (commandline -opc)[-1] = ${name}' -f -a '${choices.join(' ')}'`]),
    ...flags.map(
      ({ option: { long, required }, describe }) =>
        `-n '__etcd_warden_is ${name}' -l ${long!.slice(2)}${required ? ' -r' : ''} -d ${quoted(describe())}`,
    ),
  ]);
  return `# etcd-warden completion for fish
function __etcd_warden_is
  set -l given (commandline -opc | string match -r '^(?:${commands.map(({ name }) => name).join('|')})$')
  set -q given[1]; and begin; not set -q argv[1]; or test $given[1] = $argv[1]; end
end
${['-l help', ...lines].map((line) => `complete -c etcd-warden ${line}`).join('\n')}`;
}
