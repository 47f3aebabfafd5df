/** What the tests need from any S3 server that runs as one process. */
import { ListBucketsCommand, ListMultipartUploadsCommand, S3Client } from '@aws-sdk/client-s3';
import { openS3Store } from '../../../src/store/s3/store.ts';
import { silentLogger } from '../../../src/telemetry/logger.ts';
import type { StoreUnderTest } from '../../integration/store/conformance.ts';
import { type Running, until } from '../processes.ts';
import { removeDirectory } from '../watchdog.ts';
import { storeConfig } from './s3-gateway.ts';

export interface S3Access {
  readonly endpoint: string;
  readonly region: string;
  readonly accessKey: string;
  readonly secretKey: string;
}

export interface S3Server extends S3Access, AsyncDisposable {
  readonly client: S3Client;
}

/**
 * Waits until the server accepts the keys. Disposing of the result kills the process and removes the directory.
 * @param prepare creates the keys, for servers that cannot start with them
 */
export async function awaitS3Server(
  running: Running,
  directory: string,
  access: S3Access,
  prepare?: () => Promise<void>,
): Promise<S3Server> {
  const { endpoint, region, accessKey: accessKeyId, secretKey: secretAccessKey } = access;
  const client = new S3Client({ endpoint, region, forcePathStyle: true, maxAttempts: 1, credentials: { accessKeyId, secretAccessKey } });
  async function stop(): Promise<void> {
    client.destroy();
    running.kill('SIGKILL');
    await running.exited.catch(() => undefined);
    removeDirectory(directory);
  }
  try {
    await prepare?.();
    await until(
      async () => {
        if (running.result() !== undefined) throw new Error(`the S3 server exited:\n${running.output()}`);
        return client.send(new ListBucketsCommand({})).then(
          () => true,
          () => false,
        );
      },
      () => `the S3 server does not respond:\n${running.output().slice(-4_000)}`,
    );
  } catch (error) {
    await stop();
    throw error;
  }
  return { ...access, client, [Symbol.asyncDispose]: stop };
}

export function openBucket({ endpoint, region, accessKey, secretKey, client }: S3Server, bucket: string): StoreUnderTest {
  const keys = { accessKeyId: { origin: 'test', read: () => accessKey }, secretAccessKey: { origin: 'test', read: () => secretKey } };
  return {
    store: openS3Store(storeConfig(endpoint, { bucket, prefix: 'etcd', region, ...keys }), { logger: silentLogger }),
    leftovers: async () => {
      const { Uploads = [] } = await client.send(new ListMultipartUploadsCommand({ Bucket: bucket }));
      return Uploads.map(({ Key }) => Key ?? '');
    },
  };
}
