/** Writes the files that the Debian package, the RPM and the tarball install. */
import { chmodSync, cpSync, globSync, mkdirSync, readdirSync, readFileSync, statSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { gzipSync } from 'node:zlib';
import { COMMANDS } from '../../src/cli/commands.ts';
import { COMPLETIONS, describeCommands } from '../../src/cli/help/completion.ts';
import { ROOT } from './bundle.ts';
import { manPage } from './man.ts';

/** All files get this timestamp, as in npm packages, so that builds are reproducible. */
export const EPOCH = '499162500';
const BINARY = 'bin/etcd-warden';

export interface Contents {
  readonly executable: string;
  readonly licences: string;
}

/**
 * @param prefix stands for /usr or /usr/local
 * @param zshDirectory where zsh looks for completions, under `share/zsh`
 */
export async function writeFileTree(prefix: string, { executable, licences }: Contents, zshDirectory: string): Promise<void> {
  const copy = (source: string, path: string): void => cpSync(source, join(prefix, path), { recursive: true });
  const write = (path: string, content: string | Buffer): void => {
    mkdirSync(dirname(join(prefix, path)), { recursive: true });
    writeFileSync(join(prefix, path), content);
  };
  const commands = await describeCommands(COMMANDS);
  copy(executable, BINARY);
  copy(join(ROOT, 'systemd'), 'lib/systemd/system');
  // In /etc, the example would keep every command from finding this host's etcd.
  copy(join(ROOT, 'config/etcd-warden.yaml'), 'share/etcd-warden/config.yaml');
  // These are not in share/doc, which minimal systems leave out.
  copy(join(ROOT, 'deploy/prometheus'), 'share/etcd-warden/prometheus');
  copy(join(ROOT, 'deploy/alertmanager'), 'share/etcd-warden/alertmanager');
  copy(join(ROOT, 'deploy/grafana'), 'share/etcd-warden/grafana');
  copy(join(ROOT, 'docs'), 'share/doc/etcd-warden');
  // Here the changelog is among the pages, and not one directory above them.
  write('share/doc/etcd-warden/CHANGELOG.md', readFileSync(join(ROOT, 'CHANGELOG.md'), 'utf8').replaceAll('](docs/', ']('));
  for (const page of globSync('**/*.md', { cwd: join(ROOT, 'docs') })) {
    const text = readFileSync(join(ROOT, 'docs', page), 'utf8');
    write(`share/doc/etcd-warden/${page}`, text.replaceAll('../CHANGELOG.md', 'CHANGELOG.md'));
  }
  write('share/doc/etcd-warden/copyright', licences);
  write('share/man/man1/etcd-warden.1.gz', gzipSync(manPage(commands), { level: 9 }));
  write('share/bash-completion/completions/etcd-warden', `${COMPLETIONS.bash(commands)}\n`);
  write(`share/zsh/${zshDirectory}/_etcd-warden`, `${COMPLETIONS.zsh(commands)}\n`);
  write('share/fish/vendor_completions.d/etcd-warden.fish', `${COMPLETIONS.fish(commands)}\n`);
  // The modes must not depend on the umask or the checkout.
  for (const path of ['.', ...listTree(prefix)])
    chmodSync(join(prefix, path), path === BINARY || statSync(join(prefix, path)).isDirectory() ? 0o755 : 0o644);
}

/** Returns the relative paths of all files and directories, sorted. */
export function listTree(directory: string): string[] {
  return readdirSync(directory, { recursive: true, encoding: 'utf8' }).toSorted();
}
