import type { Succession } from '../../../src/format/succession.ts';

/** The record of a recovery on m1 from cluster `a` to cluster `b`, after m2 and m3 were lost. */
export function sampleSuccession(fields: Partial<Succession> = {}): Succession {
  return {
    schema: 1,
    id: '20261122T110000000Z-aaaaaa',
    cluster: 'prod',
    predecessor: 'a',
    successor: 'b',
    time: '2026-11-22T11:00:00.000Z',
    host: 'm1',
    source: { kind: 'survivor', revision: '100' },
    revision: '100',
    members: [1, 2, 3].map((n) => ({
      name: `m${n}`,
      id: `${n}`,
      peerUrls: [`https://10.0.0.${n}:2380`],
      clientUrls: [`https://10.0.0.${n}:2379`],
      voter: true,
    })),
    lost: ['m2', 'm3'],
    voters: 3,
    ...fields,
  };
}
