import { describe, expect, test } from 'vitest';
import { readBootIdentity } from './temporary-files.ts';

const files =
  (contents: Readonly<Record<string, string>>) =>
  (path: string): string => {
    const text = contents[path];
    if (text === undefined) throw new Error(`ENOENT ${path}`);
    return text;
  };
const BOOT_ID = '/proc/sys/kernel/random/boot_id';
const MACHINE_ID = '/etc/machine-id';

describe('the identity of a boot', () => {
  test("is the kernel's boot ID if that is readable", () => {
    expect(readBootIdentity(files({ [BOOT_ID]: 'boot', [MACHINE_ID]: 'machine' }), 5000)).toBe('boot');
  });

  test('is the machine ID and the boot time if /proc hides the boot ID', () => {
    const read = files({ [MACHINE_ID]: 'machine' });
    expect(readBootIdentity(read, 5000)).toBe(readBootIdentity(read, 5001.2));
    expect(readBootIdentity(read, 5000)).not.toBe(readBootIdentity(read, 9000));
    expect(readBootIdentity(read, 5000)).not.toBe(readBootIdentity(files({ [MACHINE_ID]: 'other' }), 5000));
  });

  test('is random if nothing is known', () => {
    expect(readBootIdentity(files({}), 5000)).not.toBe(readBootIdentity(files({}), 5000));
  });
});
