import { expect, test } from 'vitest';
import { COMMANDS } from '../../src/cli/commands.ts';
import { checkPrintedFlags } from '../support/printed-flags.ts';
import { runInProcess } from '../support/run-in-process.ts';

test.each([
  ['maintain', '--keep', 'hint: let `etcd-warden maintain` observe it, or keep a number of revisions (`--keep 10000`)'],
  ['changes', '--revision', 'hint: use --revision 7'],
  ['list', '--yaml', 'hint: use --yaml for Kubernetes objects, or --json for scripts'],
])('a test fails if %s prints %s', async (command, flag, line) => {
  await expect(checkPrintedFlags([command], '', line)).rejects.toThrow(
    `\`${command}\` does not accept ${flag}, but prints it in the line: ${line}`,
  );
});

test('the hint of a JSON error is checked too', async () => {
  await expect(checkPrintedFlags(['list', '--json'], '{"error":{"hint":"add --yes"}}', '')).rejects.toThrow('--yes');
});

test.each([
  'run `etcd-warden compact --keep 1 --yes`',
  'run `kubectl delete pod a --force`, or `etcd --name a`',
  'raise --quota-backend-bytes, or add --endpoints',
  '  etcd-warden recover\n  note: confirm that with --lost m2',
])('status may print: %s', async (text) => {
  await expect(checkPrintedFlags(['status'], text, '')).resolves.toBeUndefined();
});

test.each(COMMANDS)('$name accepts what it suggests for the flags of other tools', async ({ name }) => {
  for (const flag of ['-o', '-v', '--rev', '--prefix', '--endpoint-url', '--tag', '--target'])
    expect((await runInProcess([name, flag])).code).toBe(2);
});
