import { expect, test } from 'vitest';
import { keysUnitsOf } from './keys-units.ts';
import { dropInOf } from './units.ts';

const OWN = 'LoadCredential=age-identity:/etc/credstore/etcd-warden.age-identity';

function credentialLines(systemd: number | undefined): string[] {
  const credentials = new Map([['age-identity', '/etc/credstore/etcd-warden.age-identity']]);
  const needs = {
    config: '/etc/etcd-warden/config.yaml',
    credentials,
    systemd,
    environmentFile: undefined,
    paths: [],
    readsAllFiles: false,
  };
  return dropInOf(needs).match(/^LoadCredential=.*/gm) ?? [];
}

test.each([247, 248])('systemd %i does not start a unit with a missing credential, so the drop-in resets the list', (systemd) => {
  expect(credentialLines(systemd)).toEqual(['LoadCredential=', OWN]);
});

test.each([249, 252, undefined])('systemd %s keeps the optional credentials of the unit', (systemd) => {
  expect(credentialLines(systemd)).toEqual([OWN]);
});

test("systemd reads the drop-in with the API server's keys after the one that resets the credentials", () => {
  const resetting = 'etcd-warden.service.d/init.conf';
  const ofKeys = Object.keys(keysUnitsOf('/etc/enc.yaml')).filter((name) => name.startsWith('etcd-warden.service.d/'));
  expect([...ofKeys, resetting].toSorted()).toEqual([resetting, expect.any(String)]);
});
