import { createHash } from 'node:crypto';
import { join } from 'node:path';
import { program } from '../../../tools/programs.ts';
import { freePorts } from '../network/ports.ts';
import { startProcess } from '../processes.ts';
import { temporaryDirectory } from '../watchdog.ts';
import { awaitS3Server, type S3Server } from './s3-server.ts';

const KEYS = { accessKey: 'warden-test', secretKey: 'warden-test-secret' };

/** Starts MinIO with one drive, on loopback, without its console and its check for updates. */
export async function startMinio(): Promise<S3Server> {
  const directory = temporaryDirectory('minio');
  const [port] = await freePorts(1);
  const running = startProcess(program('minio'), ['server', `--address=127.0.0.1:${port}`, join(directory, 'data')], {
    env: {
      HOME: directory,
      MINIO_ROOT_USER: KEYS.accessKey,
      MINIO_ROOT_PASSWORD: KEYS.secretKey,
      MINIO_BROWSER: 'off',
      MINIO_UPDATE: 'off',
      // A quota applies to the usage that the last scan found.
      MINIO_SCANNER_SPEED: 'fastest',
    },
  });
  return awaitS3Server(running, directory, { endpoint: `http://127.0.0.1:${port}`, region: 'us-east-1', ...KEYS });
}

/** Uses the admin API, whose requests are signed like those of S3. */
export async function setQuota({ endpoint, client }: S3Server, bucket: string, bytes: number): Promise<void> {
  const url = new URL(`${endpoint}/minio/admin/v3/set-bucket-quota?bucket=${bucket}`);
  const body = JSON.stringify({ size: bytes, quotatype: 'hard' });
  const signer = await client.config.signer();
  const { headers } = await signer.sign({
    method: 'PUT',
    protocol: url.protocol,
    hostname: url.hostname,
    path: url.pathname,
    query: { bucket },
    headers: { host: url.host, 'x-amz-content-sha256': createHash('sha256').update(body).digest('hex') },
  });
  const response = await fetch(url, { method: 'PUT', headers, body });
  if (!response.ok) throw new Error(`MinIO refused the quota: ${await response.text()}`);
}
