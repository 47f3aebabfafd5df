import { spawnSync } from 'node:child_process';
import { globSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { describe, expect, test } from 'vitest';
import { CRASH_POINTS, MAINTENANCE_CRASH_POINTS, REPLACE_CRASH_POINTS, RESTORE_CRASH_POINTS } from './crash-points.ts';

function run(environment: Record<string, string>): NodeJS.Signals | number | null {
  const script = `import { crashPoint } from ${JSON.stringify(join(import.meta.dirname, 'crash-points.ts'))}; crashPoint('mid');`;
  const { signal, status } = spawnSync(process.execPath, ['--input-type=module', '-e', script], { env: environment });
  return signal ?? status;
}

describe('crash points', () => {
  test('the process is killed at the named crash point, and only when both environment variables are set', () => {
    expect(run({ ETCD_WARDEN_CRASH_AT: 'mid', ETCD_WARDEN_TEST: '1' })).toBe('SIGKILL');
    expect(run({ ETCD_WARDEN_CRASH_AT: 'mid' })).toBe(0);
    expect(run({ ETCD_WARDEN_TEST: '1' })).toBe(0);
    expect(run({ ETCD_WARDEN_CRASH_AT: 'after-rename', ETCD_WARDEN_TEST: '1' })).toBe(0);
  });

  test('the code uses every crash point', () => {
    const src = join(import.meta.dirname, '../..');
    const sources = globSync('**/*.ts', { cwd: src })
      .filter((name) => !name.endsWith('.test.ts') && name !== 'util/runtime/crash-points.ts')
      .map((name) => readFileSync(join(src, name), 'utf8'))
      .join('\n');
    const called = new Set(
      [...sources.matchAll(/crashPoint\(([^)]*)\)/g)].flatMap(([, argument = '']) =>
        [...argument.matchAll(/'([a-z-]+)'/g)].map(([, name]) => name),
      ),
    );
    expect([...called].sort((a, b) => String(a).localeCompare(String(b)))).toEqual(
      [...CRASH_POINTS, ...MAINTENANCE_CRASH_POINTS, ...RESTORE_CRASH_POINTS, ...REPLACE_CRASH_POINTS].sort((a, b) => a.localeCompare(b)),
    );
  });
});
