import { describe, expect, test } from 'vitest';
import { encrypts, mayBeConfiguration, parseConfiguration, providersFor } from './configuration.ts';

const [LONG, SHORT] = [32, 16].map((length) => Buffer.alloc(length, 'k').toString('base64'));

const YAML = `
apiVersion: apiserver.config.k8s.io/v1
kind: EncryptionConfiguration
resources:
  - resources: [events]
    providers: [{ identity: {} }]
  - resources: [secrets, pandas.awesome.bears.example]
    providers:
      - aescbc: { keys: [{ name: key2, secret: ${LONG} }, { name: key1, secret: ${LONG} }] }
      - identity: {}
  - resources: ['*.apps']
    providers: [{ aesgcm: { keys: [{ name: key3, secret: ${SHORT} }] } }]
  - resources: ['*.']
    providers: [{ secretbox: { keys: [{ name: key4, secret: ${LONG} }] } }]
  - resources: ['*.*']
    providers: [{ kms: { apiVersion: v2, name: vault, endpoint: 'unix:///run/kms.sock' } }]
`;

function namesFor(resource: string): string[] {
  return providersFor(resource, parseConfiguration(YAML)).map((provider) => ('name' in provider ? provider.name : provider.kind));
}

describe('an encryption configuration', () => {
  test.each([
    ['events', ['identity']],
    ['secrets', ['key2', 'key1', 'identity']],
    ['pandas.awesome.bears.example', ['key2', 'key1', 'identity']],
    ['deployments.apps', ['key3']],
    ['configmaps', ['key4']],
    ['jobs.batch', ['vault']],
  ])('finds the providers of %s as the API server does', (resource, names) => {
    expect(namesFor(resource)).toEqual(names);
  });

  test('merges rules for the same resource in order', () => {
    const rule = (name: string) => ({ resources: ['secrets'], providers: [{ aescbc: { keys: [{ name, secret: LONG }] } }] });
    const text = JSON.stringify({ kind: 'EncryptionConfiguration', resources: [rule('new'), rule('old')] });
    expect(mayBeConfiguration(text)).toBe(true);
    expect(providersFor('secrets', parseConfiguration(text))).toMatchObject([{ name: 'new' }, { name: 'old' }]);
    expect(providersFor('configmaps', parseConfiguration(text))).toEqual([{ kind: 'identity' }]);
  });

  test('that only has identity encrypts nothing', () => {
    const text = 'kind: EncryptionConfiguration\nresources: [{ resources: [secrets], providers: [{ identity: {} }] }]';
    expect(encrypts(parseConfiguration(text))).toBe(false);
    expect(encrypts(parseConfiguration(YAML))).toBe(true);
  });

  test.each([
    ['kind: ConfigMap', /no object of kind EncryptionConfiguration/],
    ['kind: EncryptionConfiguration\nresources: []', /resources must be a list/],
    ['kind: EncryptionConfiguration\n: [', /not valid YAML/],
    [
      YAML.replace(LONG!, SHORT!.slice(0, 8)),
      /the secret of resources\[1\].providers\[0\].aescbc.keys\[0\] has 6 bytes, expected 16, 24, 32/,
    ],
    [YAML.replace(LONG!, '"my secret!"'), /the secret of .* is not base64/],
    [YAML.replace('- identity: {}', '- vault: {}'), /unknown provider/],
  ])('with a mistake is refused without showing a secret', (text, message) => {
    let thrown = '';
    try {
      parseConfiguration(text);
    } catch (error) {
      thrown = String(error);
    }
    expect(thrown).toMatch(message);
    expect(thrown).not.toMatch(/my secret|a2tra2/);
  });
});
