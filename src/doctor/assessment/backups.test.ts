import { expect, test } from 'vitest';
import { forWatchedCluster } from './backups.ts';

test.each([
  ['/srv/watch.yaml', ' --config /srv/watch.yaml'],
  ['/etc/etcd-warden/config.yaml', ''],
])('the steps for a watched cluster reach the stores of %s', (file, flags) => {
  const steps = [
    { title: 'verify it', commands: ['etcd-warden verify b1 --cluster eu/shop'] },
    { title: 'back up', where: 'its host', commands: ['etcd-warden backup'] },
  ];
  const commandsFor = (code: 'too-old' | 'backup-failed') =>
    forWatchedCluster({ code, measured: '', steps }, 'eu/shop', file).steps?.flatMap(({ commands }) => commands);
  expect(commandsFor('backup-failed')).toEqual([`etcd-warden verify b1 --cluster eu/shop${flags}`, 'etcd-warden backup']);
  expect(commandsFor('too-old')).toEqual([`etcd-warden dismiss eu/shop${flags}`]);
});
