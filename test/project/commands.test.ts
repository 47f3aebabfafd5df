import { join } from 'node:path';
import { expect, test } from 'vitest';
import { readSources } from './import-graph.ts';

/**
 * Matches a command with a value that has not passed through `command` or `quote`. Upper-case constants and literal
 * arguments are harmless.
 */
const UNQUOTED =
  /\b(?:etcd-warden|etcdctl|etcdutl|systemctl|kubectl|chmod|chown|mkdir|mount|mv) (?:-?[\w=./:-]+ )*[\w=./:-]*\$\{(?!(?:quote|command)\()(?![A-Z_]+\})/;

/** These are sentences that only look like a command, and values that are fixed in the source. */
const HARMLESS = [
  /\[etcd-warden \$\{resolved/,
  /process\.title = /,
  /Usage: etcd-warden |details: etcd-warden \$\{name\} --help|complete -c etcd-warden /,
  /etcd-warden \$\{(?:version|observed|duration)/,
  /a newer etcd-warden wrote/,
  /etcd-warden is not permitted to read/,
  /not a valid etcd-warden archive: /,
  /the etcd-warden client certificate /,
  /etcdutl (?:of etcd|cannot)/,
  /the etcdutl builder cannot be used/,
  /check for v2 data with etcdutl /,
  /all steps use the current kubectl /,
  /a mount point hides /,
  /(?:systemctl (?:stop|start|cat)|mv) \$\{(?:unit|directory)\}/,
  /mkdir -p \$\{directory\}/,
  /mount (?:that|the) disk /,
  // No shell reads this line of a unit. Its paths have systemd's quoting.
  /ExecStart=-timeout \$\{MOUNT_WAIT_SECONDS\} systemctl start /,
];

test('every command that is printed for the user is built with the quoting functions', () => {
  const lines = readSources(join(import.meta.dirname, '../../src')).flatMap(({ path, text }) =>
    text.split('\n').flatMap((line) => (UNQUOTED.test(line) && !HARMLESS.some((one) => one.test(line)) ? [`${path}: ${line.trim()}`] : [])),
  );
  expect(lines).toEqual([]);
});
