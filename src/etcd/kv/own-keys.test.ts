import { expect, test } from 'vitest';
import { ownKeys } from './own-keys.ts';

test('the lock, leader, slot, maintenance, notification and probe keys are our own, and no other key under the prefix is', () => {
  for (const prefix of ['/etcd-warden/', '/etcd-warden']) {
    const own = ownKeys(prefix);
    for (const key of [
      '/lock',
      '/advance',
      '/probe',
      '/leader/main',
      '/slots/main',
      '/maintenance/main',
      '/replace/main',
      '/notified/main/host',
    ])
      expect(own(Buffer.from(`/etcd-warden${key}`)), key).toBe(true);
    for (const key of ['/locks', '/lock/1', '/leader', '/slots', '/probes', '/maintenance', '/settings', '']) {
      expect(own(Buffer.from(`/etcd-warden${key}`)), key).toBe(false);
    }
    expect(own(Buffer.from('/other/lock'))).toBe(false);
  }
});
