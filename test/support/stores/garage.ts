import { randomBytes } from 'node:crypto';
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { program } from '../../../tools/programs.ts';
import { freePorts } from '../network/ports.ts';
import { run, startProcess, until } from '../processes.ts';
import { temporaryDirectory } from '../watchdog.ts';
import { awaitS3Server, type S3Server } from './s3-server.ts';

/** Garage accepts only keys of this form. */
const KEYS = { accessKey: `GK${'0'.repeat(24)}`, secretKey: '1'.repeat(64) };
const REGION = 'garage';

/** Starts a Garage cluster of one node, on loopback. */
export async function startGarage(): Promise<S3Server> {
  const directory = temporaryDirectory('garage');
  const [rpcPort, port] = await freePorts(2);
  const config = join(directory, 'garage.toml');
  const lines = [
    `metadata_dir = "${directory}/meta"`,
    `data_dir = "${directory}/data"`,
    'db_engine = "sqlite"',
    'replication_factor = 1',
    `rpc_bind_addr = "127.0.0.1:${rpcPort}"`,
    `rpc_public_addr = "127.0.0.1:${rpcPort}"`,
    `rpc_secret = "${randomBytes(32).toString('hex')}"`,
    '[s3_api]',
    `s3_region = "${REGION}"`,
    `api_bind_addr = "127.0.0.1:${port}"`,
  ];
  writeFileSync(config, lines.join('\n'), { mode: 0o600 });
  const running = startProcess(program('garage'), ['--config', config, 'server']);
  const garage = (...args: string[]) => run(program('garage'), ['--config', config, ...args]);
  return awaitS3Server(running, directory, { endpoint: `http://127.0.0.1:${port}`, region: REGION, ...KEYS }, async () => {
    await until(
      () => garage('status').then(Boolean, () => false),
      () => `Garage does not respond:\n${running.output()}`,
    );
    const [node = ''] = (await garage('node', 'id', '--quiet')).split('@');
    await garage('layout', 'assign', '--zone', 'test', '--capacity', '1G', node);
    await garage('layout', 'apply', '--version', '1');
    await garage('key', 'import', '--yes', KEYS.accessKey, KEYS.secretKey);
    await garage('key', 'allow', '--create-bucket', KEYS.accessKey);
  });
}
