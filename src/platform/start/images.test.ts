import { chmodSync } from 'node:fs';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { unitOf, useFakeHost } from '../../../test/support/fake-host.ts';
import { findSandboxImage } from './images.ts';

const host = useFakeHost();

test.each([
  ['own.sock', 'mirror.test/pause:3.10'],
  ['another.sock', undefined],
])("without a status that names it, containerd's configuration gives the runtime at %s the sandbox image %s", async (socket, image) => {
  host.write({
    'etc/systemd/system/containerd.service': unitOf(`ExecStart=${host.root}/containerd --config ${host.root}/own.toml`),
    containerd: '#!/bin/sh\n[ "$3 $4" = "config dump" ] && cat "$2"',
    'own.toml': `[grpc]\n  address = '${host.root}/own.sock'\n[plugins.'io.containerd.cri.v1.images'.pinned_images]\n  sandbox = 'mirror.test/pause:3.10'\n`,
  });
  chmodSync(join(host.root, 'containerd'), 0o755);
  expect(await findSandboxImage(join(host.root, socket), new AbortController().signal, host.root)).toBe(image);
});
