import { mkdirSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { describe, expect, test } from 'vitest';
import { removeDirectory, temporaryDirectory } from '../../../test/support/watchdog.ts';
import { viaKubectlExec, readOwnNamespace, planCommand } from './hosts.ts';
import { statefulSetOfUrls } from './pod-urls.ts';

describe('member addresses identify a StatefulSet', () => {
  test.each([
    [
      ['https://db-0.db-headless.prod.svc.cluster.local:2380', 'https://db-1.db-headless.prod.svc.cluster.local:2380'],
      { namespace: 'prod', name: 'db' },
    ],
    [['http://etcd-0.etcd:2379', 'http://etcd-12.etcd:2379'], { namespace: undefined, name: 'etcd' }],
    [['http://my-etcd-0.my-etcd-headless:2379'], { namespace: undefined, name: 'my-etcd' }],
    // Plain hosts, pods of two StatefulSets, and no address at all.
    [['http://etcd-0.lan:2380'], undefined],
    [['http://10.0.0.1:2380', 'http://etcd-0.etcd:2380'], undefined],
    [['http://a-0.a.x.svc:2380', 'http://b-0.b.x.svc:2380'], undefined],
    [[], undefined],
  ])('%j', (urls, expected) => {
    expect(statefulSetOfUrls(urls)).toEqual(expected);
  });

  test('and the DNS search domains of a pod reveal its namespace', async () => {
    const root = temporaryDirectory('hosts');
    try {
      expect(await readOwnNamespace(root)).toBeUndefined();
      mkdirSync(join(root, 'etc'));
      writeFileSync(join(root, 'etc/resolv.conf'), 'nameserver 10.96.0.10\nsearch prod.svc.cluster.local svc.cluster.local\n');
      expect(await readOwnNamespace(root)).toBe('prod');
    } finally {
      removeDirectory(root);
    }
  });
});

describe('commands for an operator with kubectl', () => {
  const plan = 'etcd-warden restore --latest --plan --manifest -';

  test('run etcd-warden where they are printed', () => {
    expect(planCommand('prod/etcd', plan, 'laptop')).toBe(`kubectl -n prod get statefulset etcd -o yaml | ${plan}`);
    expect(planCommand('/etcd', plan, 'etcd-operator')).toBe(`kubectl get statefulset etcd -o yaml | ${plan}`);
    expect(planCommand('/etcd', plan, 'laptop', 'cronjob/w')).toBe(`kubectl get statefulset/etcd cronjob/w -o yaml | ${plan}`);
  });

  test('run etcd-warden in the pod that prints them, because only that pod has its stores', () => {
    const inside = 'kubectl -n prod exec -i etcd-1 -c etcd-warden -- /nodejs/bin/node bin/etcd-warden';
    expect(planCommand('prod/etcd', plan, 'etcd-1')).toBe(
      `kubectl -n prod get statefulset etcd -o yaml | ${inside} restore --latest --plan --manifest -`,
    );
    expect(viaKubectlExec('prod/etcd', 'etcd-warden backup', 'etcd-1')).toBe(`${inside} backup`);
  });
});
