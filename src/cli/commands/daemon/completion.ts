import { defineCommand } from '../../command.ts';
import { verbatim } from '../../output/text.ts';

export const definition = defineCommand({
  description:
    'Prints a script that completes commands and flags in a shell. The Debian package, the RPM and the tarball install these scripts.',
  examples: [
    ['etcd-warden completion bash > /etc/bash_completion.d/etcd-warden', 'for all users, with the package bash-completion'],
    ['etcd-warden completion zsh > /usr/local/share/zsh/site-functions/_etcd-warden', 'or in another directory of $fpath'],
    ['etcd-warden completion fish > ~/.config/fish/completions/etcd-warden.fish', 'for this user'],
  ],
  choices: ['bash', 'zsh', 'fish'],
  ignoresConfig: () => true,
  async run({ arguments: [shell], commands = [] }) {
    const { COMPLETIONS, describeCommands } = await import('../../help/completion.ts');
    const script = COMPLETIONS[shell as keyof typeof COMPLETIONS](await describeCommands(commands));
    return { json: { script }, text: verbatim(script) };
  },
});
