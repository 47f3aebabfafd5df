import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { freePorts } from '../../support/network/ports.ts';
import { guardProcess } from '../../support/watchdog.ts';

test('each port is allocated only once across concurrent requests, in this process and in others', async () => {
  const script = `
    import { freePorts } from '${join(import.meta.dirname, '../../support/network/ports.ts')}';
    process.stdout.write(JSON.stringify(await freePorts(1_000)) + '\\n');
    process.stdin.on('end', () => process.exit()).resume();
  `;
  // A port is released when its process exits, so these processes stay alive until all ports are allocated.
  const others = Array.from({ length: 2 }, () =>
    spawn(process.execPath, ['--input-type=module', '-e', script], { stdio: ['pipe', 'pipe', 'inherit'] }),
  );
  for (const child of others) guardProcess(child);
  const readPorts = async ({ stdout }: (typeof others)[number]): Promise<number[]> => {
    let line = '';
    for await (const chunk of stdout.iterator({ destroyOnReturn: false })) if ((line += String(chunk)).endsWith('\n')) break;
    return JSON.parse(line) as number[];
  };
  // Five requests take a quarter of all ports, so without coordination two of them would certainly collide.
  const allocated = await Promise.all([...Array.from({ length: 3 }, () => freePorts(1_000)), ...others.map(readPorts)]);
  expect(new Set(allocated.flat()).size).toBe(5_000);
  const exits = others.map((child) => once(child, 'exit'));
  for (const child of others) child.stdin.end();
  await Promise.all(exits);
});
