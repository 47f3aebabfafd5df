import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, test, vi } from 'vitest';
import { parseOwner } from './location.ts';

test("a group is found by name with Alpine's getent, which treats every argument as a name", async () => {
  const directory = mkdtempSync(join(tmpdir(), 'owner-'));
  const script = '#!/bin/sh\nshift\nfor name; do [ "$name" = etcd ] || exit 2; echo "etcd:x:52034:"; done\n';
  writeFileSync(join(directory, 'getent'), script, { mode: 0o755 });
  vi.stubEnv('PATH', directory);
  try {
    expect(await parseOwner('1000:etcd', new AbortController().signal)).toEqual({ uid: 1000, gid: 52_034 });
  } finally {
    vi.unstubAllEnvs();
    rmSync(directory, { recursive: true });
  }
});
