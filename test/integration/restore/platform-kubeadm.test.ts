// @programs etcd-3.5 etcd-3.6 etcd-3.7
/**
 * Restores an etcd that kubeadm set up. The manifests were written by kubeadm (test/fixtures/README.md), etcd runs with
 * exactly their flags, and the plan's commands run as printed. Only paths, addresses and ports are redirected to the
 * test's own, in both manifests and commands.
 */
import { chmodSync, existsSync, mkdirSync, readdirSync, readFileSync, rmSync, symlinkSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { parse } from 'yaml';
import { planRestore } from '../../../src/restore/plan/plan.ts';
import { program } from '../../../tools/programs.ts';
import { writeCertificates } from '../../support/network/certificates.ts';
import { freePorts, run, startProcess, until, type Running } from '../../support/processes.ts';
import { plannedInput, plannedSource } from '../../support/restore/restore-plans.ts';
import { WARDEN } from '../../support/run-warden.ts';
import { removeDirectory, temporaryDirectory } from '../../support/watchdog.ts';
import { type PlanJson, withBlocks } from '../../support/command-forms.ts';

const FIXTURES = join(import.meta.dirname, '../../fixtures');
const PODS = ['etcd', 'kube-apiserver', 'kube-controller-manager', 'kube-scheduler'] as const;
const ACCESS =
  '--cacert /etc/kubernetes/pki/etcd/ca.crt --cert /etc/kubernetes/pki/etcd/healthcheck-client.crt --key /etc/kubernetes/pki/etcd/healthcheck-client.key';

/** Each entry is a kubeadm version and the etcd minor version in its manifest. */
const RELEASES = [
  ['v1.31.14', '3.5'],
  ['v1.37.2', '3.7'],
] as const;

describe.each(RELEASES)('a cluster that kubeadm %s set up with etcd %s', (kubeadm, minor) => {
  let workDir: string;
  let ports: readonly number[];
  let kubelet: { stop(): Promise<void>; readonly etcd: () => Running | undefined };

  beforeAll(async () => {
    workDir = temporaryDirectory('kubeadm');
    ports = await freePorts(3);
    const pki = join(workDir, 'kubernetes/pki/etcd');
    for (const directory of [pki, join(workDir, 'kubernetes/manifests'), join(workDir, 'bin'), join(workDir, 'running')])
      mkdirSync(directory, { recursive: true });
    const { authority, write } = writeCertificates(pki);
    // Use the same file names and subject names as kubeadm.
    for (const name of ['server', 'peer'])
      write(name, authority.issue({ commonName: 'cp1', names: ['cp1', 'localhost', '127.0.0.2', '127.0.0.1'] }));
    write('healthcheck-client', authority.issue({ commonName: 'kube-etcd-healthcheck-client' }));
    for (const name of ['etcd', 'etcdctl', 'etcdutl'] as const) symlinkSync(program(name, minor), join(workDir, 'bin', name));
    script('etcd-warden', `exec ${process.execPath} ${WARDEN} "$@"`);
    script('kubectl', `[ "$3 $4 $5" = 'get --raw /readyz' ] && [ -e ${workDir}/running/kube-apiserver ]`);
    script('systemctl', `echo "$@" >> ${workDir}/systemctl`);
    for (const pod of PODS)
      writeFileSync(
        join(workDir, 'kubernetes/manifests', `${pod}.yaml`),
        relocate(readFileSync(join(FIXTURES, `kubeadm-${kubeadm}`, `${pod}.yaml`), 'utf8')),
      );
    kubelet = startKubelet();
  });
  afterAll(async () => {
    await kubelet.stop();
    removeDirectory(workDir);
  });

  function script(name: string, body: string): void {
    writeFileSync(join(workDir, 'bin', name), `#!/bin/sh\n${body}\n`);
    chmodSync(join(workDir, 'bin', name), 0o755);
  }

  /** Redirects paths, addresses and ports. 10.0.0.1 must not become 127.0.0.1, because etcd listens on both. */
  function relocate(text: string): string {
    return text
      .replaceAll('/etc/kubernetes', join(workDir, 'kubernetes'))
      .replaceAll('/var/lib/etcd', join(workDir, 'etcd'))
      .replaceAll('find /var/lib ', `find ${workDir} `)
      .replaceAll('10.0.0.1', '127.0.0.2')
      .replaceAll(/\b(2379|2380|2381)\b/gu, (port) => String(ports[Number(port) - 2379]));
  }

  /** Simulates a kubelet for the manifest directory. etcd really runs; the other pods are only marked as running. */
  function startKubelet(): typeof kubelet {
    const manifests = join(workDir, 'kubernetes/manifests');
    let etcd: Running | undefined;
    let busy: Promise<void> | undefined;
    const reconcile = async (): Promise<void> => {
      for (const pod of PODS) {
        const path = join(manifests, `${pod}.yaml`);
        const mark = join(workDir, 'running', pod);
        if (existsSync(path) === existsSync(mark)) continue;
        if (!existsSync(mark)) {
          if (pod === 'etcd') {
            const { spec } = parse(readFileSync(path, 'utf8')) as { spec: { containers: [{ command: [string, ...string[]] }] } };
            const [command, ...flags] = spec.containers[0].command;
            etcd = startProcess(join(workDir, 'bin', command), flags);
          }
          writeFileSync(mark, '');
        } else {
          if (pod === 'etcd') await etcd?.stop();
          rmSync(mark);
        }
      }
    };
    const timer = setInterval(() => {
      busy ??= reconcile().finally(() => (busy = undefined));
    }, 50);
    return {
      etcd: () => etcd,
      async stop() {
        clearInterval(timer);
        await busy;
        await etcd?.stop();
      },
    };
  }

  function paste(...lines: readonly string[]): Promise<string> {
    return run('bash', ['-e', '-o', 'pipefail', '-c', lines.map(relocate).join('\n')], {
      env: { PATH: `${workDir}/bin:${process.env['PATH']}`, HOME: workDir, STATE_DIRECTORY: join(workDir, 'state') },
      timeoutMs: 90_000,
    });
  }

  const etcdctl = (args: string): Promise<string> => paste(`ETCDCTL_API=3 etcdctl --endpoints https://10.0.0.1:2379 ${ACCESS} ${args}`);

  test('is backed up, stopped, restored, started and checked with the commands of the plan', async () => {
    let lastError = '';
    await until(
      () =>
        etcdctl('put /registry/namespaces/default before').then(
          () => true,
          (error: Error) => ((lastError = error.message), false),
        ),
      () => `etcd does not serve: ${lastError}\n${kubelet.etcd()?.output().slice(-3_000)}`,
      { everyMs: 100 },
    );
    await paste(`etcd-warden backup --endpoints https://10.0.0.1:2379 ${ACCESS} --to ${workDir}/store`);
    await etcdctl('put /registry/namespaces/default after');
    const id = readdirSync(join(workDir, 'store/default'))
      .find((name) => name.endsWith('.db.zst'))!
      .replace('.db.zst', '');
    const plan = withBlocks(
      planRestore(
        plannedInput(
          {
            platform: 'kubeadm',
            minor,
            source: plannedSource({ name: id, cluster: 'default', kubernetes: true, stores: [] }),
            sourceFlags: ['--from', join(workDir, 'store')],
            targets: [{ member: 'cp1', dataDir: '/var/lib/etcd', walDir: undefined, here: true, occupied: true, clientUrls: undefined }],
          },
          'cp1=https://10.0.0.1:2380',
        ),
      ),
    );
    const step = (name: string): readonly string[] => plan.steps.filter((each) => each.name === name).flatMap(({ commands }) => commands);
    const listParked = (): string[] => readdirSync(join(workDir, 'kubernetes')).filter((name) => name.includes('.held-by-'));

    await paste(...step('stop-clients'), ...step('stop-etcd'));
    expect(listParked().toSorted()).toEqual(PODS.map((pod) => `${pod}.yaml.held-by-etcd-warden`));
    expect(kubelet.etcd()?.result()).toBeDefined();
    await paste(...step('restore'));
    expectLines(await paste(...step('configure')), plan);
    await paste(...step('start-etcd'));
    expect(await paste(...step('check')).catch(withLog)).toMatch(/restored/u);
    await paste(...step('start-clients'), ...step('restart-caches').slice(0, 1));
    expect(PODS.filter((pod) => existsSync(join(workDir, 'kubernetes/manifests', `${pod}.yaml`)))).toEqual(PODS);
    expect(readFileSync(join(workDir, 'systemctl'), 'utf8')).toBe('restart kubelet\n'.repeat(3));

    expect((await etcdctl('get /registry/namespaces/default --print-value-only')).trim()).toBe('before');
    const { header } = JSON.parse(await etcdctl('get / -w json')) as { header: { revision: number } };
    expect(header.revision).toBeGreaterThan(1_000_000_000);
    // The step lists the old data directory and the record.
    expect(await paste(...step('clean-up'))).toMatch(/etcd\.before-restore-/u);
    expect(listParked()).toEqual([]);
  });

  function withLog(error: Error): never {
    throw new Error(`${error.message}\n${kubelet.etcd()?.output().slice(-3_000)}`);
  }

  /**
   * Asserts that the manifest lines that the command prints match the flags of the plan, except for flags that only
   * matter with an empty data directory.
   */
  function expectLines(shown: string, { members: [cp1] }: PlanJson): void {
    const present = shown.split('\n').flatMap((line) => /- (--\S+)$/u.exec(line)?.[1] ?? []);
    const wanted = cp1!.flags.map(relocate);
    expect(present.filter((flag) => !wanted.includes(flag))).toEqual([]);
    const missing = wanted.filter((flag) => !present.includes(flag)).map((flag) => flag.replace(/=.*/u, ''));
    expect(missing.filter((flag) => ['--initial-advertise-peer-urls', '--name', '--data-dir'].includes(flag))).toEqual([]);
    expect(shown).toMatch(new RegExp(`path: ${join(workDir, 'etcd')}$`, 'mu'));
  }
});
