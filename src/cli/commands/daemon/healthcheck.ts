import { WardenError, usageError } from '../../../errors.ts';
import { sendRequest } from '../../../util/net/http-request.ts';
import { abortAfter } from '../../../util/timeouts.ts';
import { defineCommand } from '../../command.ts';

const TIMEOUT_MS = 5000;

export const definition = defineCommand({
  description: 'Requests /healthz from the daemon on this host. Intended for container images without a shell.',
  exitCodes: { 0: 'the daemon is alive', 1: 'the daemon is unhealthy or unreachable' },
  examples: [['etcd-warden healthcheck', 'in the HEALTHCHECK line of a Dockerfile']],
  async run({ loaded, context }) {
    const { listen } = loaded.config.http;
    if (listen === undefined) throw usageError('http.listen is off, so the daemon serves no /healthz', 'set http.listen');
    const { localUrlOf } = await import('../../../http/address.ts');
    const url = localUrlOf(listen, '/healthz');
    const { status } = await sendRequest(url, { signal: abortAfter(TIMEOUT_MS, context.signal), maxBytes: 0 }).catch(
      async (cause: unknown) => {
        context.signal.throwIfAborted();
        const hint = await (await import('../../../init/installed-service.ts')).readStartAdvice(loaded.config.file);
        throw new WardenError('unreachable', `the daemon does not respond at ${url}`, { hint, cause });
      },
    );
    const ok = status === 200;
    return { exitCode: ok ? 0 : 1, json: { status }, text: ok ? 'alive' : `the daemon responded with HTTP status ${status}` };
  },
});
