import { rmdir, unlink } from 'node:fs/promises';
import { describe, expect, test, vi } from 'vitest';
import { deleteObject } from './store.ts';

vi.mock('node:fs/promises', async (original) => ({
  ...(await original<object>()),
  unlink: vi.fn<typeof unlink>(),
  rmdir: vi.fn<typeof rmdir>(),
}));

function refusing(code: string): void {
  vi.mocked(unlink).mockRejectedValueOnce(Object.assign(new Error(code), { code }));
}

describe('deleting from a directory', () => {
  test('an immutable file is kept', async () => {
    refusing('EPERM');
    expect(await deleteObject('/tmp', 'object')).toEqual({
      outcome: 'kept',
      until: undefined,
      reason: expect.stringContaining('immutable'),
    });
  });

  test('every other error is thrown', async () => {
    for (const code of ['EROFS', 'EACCES', 'EIO']) {
      refusing(code);
      await expect(deleteObject('/tmp', 'object')).rejects.toMatchObject({ code });
    }
    expect(rmdir).not.toHaveBeenCalled();
  });
});
