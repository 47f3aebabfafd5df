import { expect, test } from 'vitest';
import { healthResponse } from './routes.ts';

const reasons = ['no-space', 'too-old', 'too-old'].map((code) => ({ code, message: 'details about 10.0.0.1' }));

test.each([
  ['', 503, '{"health":"false","reason":"no-space, too-old"}'],
  ['exclude=unknown&serializable=false', 503, '{"health":"false","reason":"no-space, too-old"}'],
  ['exclude=NOSPACE', 503, '{"health":"false","reason":"too-old"}'],
  ['exclude=NOSPACE&exclude=too-old', 200, '{"health":"true","reason":""}'],
  ['exclude=no-space,%20too-old', 200, '{"health":"true","reason":""}'],
  ['serializable=true', 200, '{"health":"true","reason":""}'],
])('an unready daemon responds to /health?%s with %i', (query, status, body) => {
  expect(healthResponse({ ready: false, reasons, clusters: {} }, new URLSearchParams(query))).toMatchObject({ status, body: `${body}\n` });
});

test.each([
  ['no-quorum', 'cluster-unreachable', 503],
  ['no-backup', 'backups-unknown', 503],
  ['no-backup,backups-unknown', 'backups-unknown', 200],
  ['cluster-unreachable', 'no-quorum', 503],
])('an exclusion covers only its own code: exclude=%s and %s give %i', (exclude, code, status) => {
  const report = { ready: false, reasons: [{ code, message: '' }], clusters: {} };
  expect(healthResponse(report, new URLSearchParams({ exclude })).status).toBe(status);
});
