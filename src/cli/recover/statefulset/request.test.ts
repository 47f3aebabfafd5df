import { expect, test } from 'vitest';
import type { RecoverInvocation } from '../flags.ts';
import { readExportRequest } from './request.ts';

function requestWith(options: RecoverInvocation['options']) {
  return readExportRequest({ arguments: [], options: { export: 'old.db', fromDataDir: 'data-etcd-0:/data.old', ...options } });
}

test('--export takes the PVC as kubectl prints it, and the path with a trailing slash', async () => {
  expect(await requestWith({ fromDataDir: ' pvc/data-etcd-0:/a:b/data.old/ ', fromWalDir: '/wal.old' })).toEqual({
    file: 'old.db',
    volume: 'pvc/data-etcd-0',
    dataDir: '/a:b/data.old',
    walDir: '/wal.old',
  });
});

test.each([
  [{ fromDataDir: 'data-etcd-0' }, 'also needs --from-data-dir PVC:PATH'],
  [{ fromDataDir: undefined }, 'also needs --from-data-dir PVC:PATH'],
  [{ export: '-' }, 'needs the name of a file'],
  [{ export: '/dev/stdout' }, 'needs the name of a file'],
  [{ undo: true }, 'does not work with --undo'],
  [{ dryRun: true }, 'does not work with --dry-run'],
] as const)('--export is refused with %o', async (options, message) => {
  await expect(requestWith(options)).rejects.toThrow(message);
});
