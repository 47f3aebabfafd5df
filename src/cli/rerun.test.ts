import { expect, test } from 'vitest';
import { rerunWithSource } from './rerun.ts';
import { RESTORE_FLAGS } from './restore/flags.ts';

test('the repeated command has the new source, and keeps switches, negated flags and lists', () => {
  const options = { at: '2026-11-22 10:00', replace: true, bump: false, only: ['/a/', '/b c/'], dataDir: '/var/lib/etcd', yes: true };
  const call = { definition: { name: 'restore', options: RESTORE_FLAGS }, arguments: [], options, context: {} } as const;
  const line = rerunWithSource(call, ['--yes'])!('ID', '--revision', '7');
  expect(line).toMatch(/^etcd-warden restore ID --revision 7 /);
  for (const kept of ['--replace', '--no-bump', "--only /a/ --only '/b c/'", '--data-dir /var/lib/etcd']) expect(line).toContain(kept);
  expect(line).not.toMatch(/--at|--yes/);
});
