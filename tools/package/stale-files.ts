/** Decides which files of earlier runs `npm run package` removes. */

export const PARTS = ['npm', 'x64', 'arm64'] as const;
export type Part = (typeof PARTS)[number];

export const LICENCES = 'LICENCES.txt';

/**
 * Keeps only the packages of this version that the run does not build, with their SBOMs and licenses. Another version
 * would also match the wildcards in the manual, and a signature would not match the new checksums.
 */
export function staleFilesOf(names: readonly string[], version: string, built: readonly Part[]): string[] {
  const prefixes: Readonly<Record<Part, readonly string[]>> = {
    npm: [`etcd-warden-${version}.tgz`],
    x64: [`etcd-warden-${version}-linux-x64`, `etcd-warden_${version}_amd64.deb`, `etcd-warden-${version}-1.x86_64.rpm`],
    arm64: [`etcd-warden-${version}-linux-arm64`, `etcd-warden_${version}_arm64.deb`, `etcd-warden-${version}-1.aarch64.rpm`],
  };
  const partOf = (name: string): Part | undefined =>
    PARTS.find((part) => !built.includes(part) && prefixes[part].some((prefix) => name.startsWith(prefix)));
  const keepsExecutable = names.some((name) => partOf(name) === 'x64' || partOf(name) === 'arm64');
  return names.filter((name) => (name === LICENCES ? !keepsExecutable : partOf(name) === undefined));
}
