import { join } from 'node:path';
import { program } from '../../../tools/programs.ts';
import { startProcess, until } from '../processes.ts';
import type { Apiserver } from './kube-apiserver.ts';

/** Starts the real controllers for a test API server. Without a scheduler and a kubelet, pods stay Pending. */
export async function startControllerManager(server: Apiserver): Promise<AsyncDisposable> {
  const directory = server.env['HOME']!;
  const running = startProcess(program('kube-controller-manager'), [
    `--kubeconfig=${server.env['KUBECONFIG']}`,
    '--leader-elect=false',
    '--secure-port=0',
    '--pvclaimbinder-sync-period=1s',
    `--flex-volume-plugin-dir=${join(directory, 'volume-plugins')}`,
    `--service-account-private-key-file=${join(directory, 'accounts.pem')}`,
    `--root-ca-file=${join(directory, 'apiserver.crt')}`,
  ]);
  await until(
    async () => (await server.get('/api/v1/namespaces/default/serviceaccounts/default')).status === 200,
    () => `kube-controller-manager does not work:\n${running.output().slice(-4_000)}`,
    { timeoutMs: 120_000 },
  );
  return {
    async [Symbol.asyncDispose]() {
      running.kill('SIGKILL');
      await running.exited.catch(() => undefined);
    },
  };
}
