import { generateKeyPairSync } from 'node:crypto';
import { generateIdentity, identityToRecipient } from 'age-encryption';
import { expect, test } from 'vitest';
import type { Flags } from '../config/load/given-values.ts';
import { loadConfig } from '../config/load/load.ts';
import { completeCommand } from '../suggest/complete.ts';
import { configFlagsOf } from '../suggest/config-flags.ts';
import { publicKeyLine, RAW_KEY_LENGTH } from '../util/ssh-fields.ts';
import { withDoctorFlags } from './next-step.ts';
import { messageFor } from './send.ts';
import type { Notice } from './types.ts';

const FILE = 'stores: {disk: {type: local, path: /backups}}\nclusters: {prod: {endpoints: [a:1]}}';
const TO = { url: 'https://example.org/hook', secret: undefined, nowMs: 0 };
const RECIPIENTS = await Promise.all(Array.from({ length: 30 }, async () => identityToRecipient(await generateIdentity())));
const TRUSTED = RECIPIENTS.map(() =>
  publicKeyLine(generateKeyPairSync('ed25519').publicKey.export({ type: 'spki', format: 'der' }).subarray(-RAW_KEY_LENGTH)),
);

function keyFlags(recipients: number, trusted: number): Flags {
  return { cluster: 'prod', to: ['/backups'], recipients: RECIPIENTS.slice(0, recipients), signingTrusted: TRUSTED.slice(0, trusted) };
}

/** Returns the notice of a daemon with these flags, and the command of its step. */
function noticeOf(flags: Flags, line = 'etcd-warden backup'): { readonly notice: Notice; readonly step: string } {
  const { config } = loadConfig({ flags, env: {}, uses: [], files: { read: () => FILE, stat: () => undefined } });
  const step = completeCommand(line, configFlagsOf(config, config.clusters['prod']!));
  const steps = [{ title: 'take a backup', commands: [step] }];
  const [condition] = withDoctorFlags([{ cluster: 'prod', code: 'too-old', severity: 'critical', text: 'it is old', steps }], config);
  return { notice: { ...condition!, resolved: false, sinceMs: 0 }, step };
}

function chatOf(...notices: readonly Notice[]): string {
  const { text } = messageFor('slack', notices, TO).body as { text: string };
  expect(Buffer.byteLength(text)).toBeLessThanOrEqual(2_000);
  return text;
}

test('a long command stays whole while the notification has room, and displaces no other problem', () => {
  const { notice, step } = noticeOf(keyFlags(3, 5));
  const lines = chatOf(notice, notice, notice).split('\n');
  expect(lines).toHaveLength(3);
  expect(chatOf(notice)).toContain(`Next: take a backup: ${step}`);
  expect(lines[2]).toContain('`etcd-warden doctor --cluster prod --from /backups --endpoints');
});

test('Alertmanager gets a command of any length', () => {
  const { notice, step } = noticeOf(keyFlags(30, 30));
  expect(messageFor('alertmanager', [notice], TO).body).toMatchObject([{ annotations: { next: `take a backup: ${step}` } }]);
});

test('a pointer names the file of the daemon', () => {
  const { notice } = noticeOf({ config: '/srv/w.yaml' }, 'etcd:\n  quota: 8');
  expect(chatOf(notice)).toContain('`etcd-warden doctor --cluster prod --config /srv/w.yaml` prints this step in full');
});

test('a pointer without room for all keys keeps the store and the recipients, and names what it lacks', () => {
  const text = chatOf(noticeOf(keyFlags(12, 30)).notice);
  for (const part of ['--from /backups', ...RECIPIENTS.slice(0, 12), "add the daemon's --signing-trusted, for"])
    expect(text).toContain(part);
  expect(chatOf(noticeOf(keyFlags(30, 30)).notice)).toMatch(/--from \/backups .*add the daemon's --signing-trusted, --recipients, for/);
});

test('a long problem is shortened, and its command is not', () => {
  const { notice, step } = noticeOf(keyFlags(2, 1));
  expect(chatOf({ ...notice, text: 'old '.repeat(450) })).toContain(`... (too-old). Next: take a backup: ${step}`);
});
