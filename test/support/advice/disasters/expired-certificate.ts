import type { Disaster } from '../disaster.ts';

export const expiredCertificate: Disaster = {
  name: 'the etcd-warden client certificate has expired',
  harms: 0,
  tls: true,
  alone: true,
  duties: ['renew-certificate'],
  async make(world) {
    world.certify(new Date(Date.now() - 60_000));
  },
};
