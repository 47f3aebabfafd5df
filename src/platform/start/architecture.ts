/** etcd exits on an architecture that its release does not support, even for `--version`. For etcd 3.4, that includes arm64. */

/** Node's names that differ from Go's. */
const GO_NAMES: Readonly<Record<string, string>> = { ia32: '386', ppc64: 'ppc64le' };

/** Returns the environment variable that lets etcd run on this host. A release that does not need it ignores it. */
export function architectureEnvironment(): NodeJS.ProcessEnv {
  const own = process.arch === 'x64' ? undefined : (GO_NAMES[process.arch] ?? process.arch);
  const value = process.env['ETCD_UNSUPPORTED_ARCH'] || own;
  return value === undefined ? {} : { ETCD_UNSUPPORTED_ARCH: value };
}
