import { spawnSync } from 'node:child_process';
import { mkdirSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { program } from '../../../tools/programs.ts';
import { freePorts } from '../network/ports.ts';
import { startProcess } from '../processes.ts';
import { temporaryDirectory } from '../watchdog.ts';
import { awaitS3Server, type S3Server } from './s3-server.ts';

const KEYS = { accessKey: 'warden-test', secretKey: 'warden-test-secret' };

/** Starts all SeaweedFS components in one process, on loopback. */
export async function startSeaweedfs(): Promise<S3Server> {
  const directory = temporaryDirectory('seaweedfs');
  const data = join(directory, 'data');
  mkdirSync(data);
  const config = join(directory, 's3.json');
  writeFileSync(
    config,
    JSON.stringify({ identities: [{ name: 'test', credentials: [KEYS], actions: ['Admin', 'Read', 'Write', 'List', 'Tagging'] }] }),
  );
  const parts = ['master', 'volume', 'filer', 's3'];
  const ports = await freePorts(2 * parts.length);
  // Newer releases also listen on fixed ports for these APIs, and older ones reject their flags.
  const { stdout, stderr } = spawnSync(program('weed'), ['server', '-h'], { encoding: 'utf8' });
  const help = stdout + stderr;
  const running = startProcess(program('weed'), [
    'server',
    '-ip=127.0.0.1',
    '-ip.bind=127.0.0.1',
    `-dir=${data}`,
    '-filer',
    '-s3',
    `-s3.config=${config}`,
    ...['iceberg', 'lance'].filter((api) => help.includes(`-s3.port.${api}`)).map((api) => `-s3.port.${api}=0`),
    '-master.volumeSizeLimitMB=64',
    '-volume.max=100',
    ...parts.flatMap((part, index) => [`-${part}.port=${ports[2 * index]}`, `-${part}.port.grpc=${ports[2 * index + 1]}`]),
  ]);
  return awaitS3Server(running, directory, { endpoint: `http://127.0.0.1:${ports[6]}`, region: 'us-east-1', ...KEYS });
}
