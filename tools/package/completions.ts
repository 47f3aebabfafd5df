/** Generates shell completions for commands, their first arguments and their flags. In other positions, the shells complete file names. */
import type { CommandDescription, Flag } from './commands.ts';

export function bashCompletion(commands: readonly CommandDescription[]): string {
  const cases = commands.map(({ name, choices, flags }) => {
    const flagNames = flags.map((flag) => flag.name).join(' ');
    const first = choices.length === 0 ? '' : ` ((COMP_CWORD == 2)) && words='${choices.join(' ')}' ||`;
    return `    ${name})${first} words='${flagNames}' ;;`;
  });
  return `# etcd-warden completion for bash
_etcd_warden() {
  local words=
  case $COMP_CWORD:\${COMP_WORDS[1]} in
    1:*) words='${commands.map(({ name }) => name).join(' ')}' ;;
    *) _etcd_warden_words "\${COMP_WORDS[1]}" ;;
  esac
  COMPREPLY=($(compgen -W "$words" -- "\${COMP_WORDS[COMP_CWORD]}"))
}
_etcd_warden_words() {
  case $1 in
${cases.join('\n')}
  esac
}
complete -o bashdefault -o default -F _etcd_warden etcd-warden
`;
}

export function zshCompletion(commands: readonly CommandDescription[]): string {
  const names = commands.map(({ name, summary }) => `    ${quoted(`${name}:${summary}`)}`);
  const cases = commands.map(({ name, choices, flags }) => {
    const first = choices.length === 0 ? [] : [`1:action:(${choices.join(' ')})`];
    const specs = [...flags.map(zshFlag), ...first, '*:file:_files'].map((spec) => `      ${quoted(spec)}`);
    return `    ${name}) _arguments \\\n${specs.join(' \\\n')} ;;`;
  });
  return `#compdef etcd-warden
_etcd_warden() {
  local -a commands=(
${names.join('\n')}
  )
  if (( CURRENT == 2 )); then
    _describe command commands
    return
  fi
  shift words
  (( CURRENT -= 1 ))
  case $words[1] in
${cases.join('\n')}
  esac
}
_etcd_warden "$@"
`;
}

function zshFlag({ name, value, description }: Flag): string {
  const text = description.replace(/[[\]\\]/g, '\\$&');
  return `*${name}[${text}]${value === undefined ? '' : `:${value}:_files`}`;
}

export function fishCompletion(commands: readonly CommandDescription[]): string {
  const lines = commands.flatMap(({ name, summary, choices, flags }) => {
    const after = `complete -c etcd-warden -n '__fish_seen_subcommand_from ${name}'`;
    return [
      `complete -c etcd-warden -n __fish_use_subcommand -f -a ${name} -d ${fishQuoted(summary)}`,
      ...(choices.length === 0 ? [] : [`${after} -f -a '${choices.join(' ')}'`]),
      ...flags.map(
        (flag) => `${after} -l ${flag.name.slice(2)}${flag.value === undefined ? '' : ' -r'} -d ${fishQuoted(flag.description)}`,
      ),
    ];
  });
  return `# etcd-warden completion for fish\n${lines.join('\n')}\n`;
}

function quoted(text: string): string {
  return `'${text.replaceAll("'", "'\\''")}'`;
}

function fishQuoted(text: string): string {
  return `'${text.replace(/['\\]/g, '\\$&')}'`;
}
