import { expect, onTestFinished, test } from 'vitest';
import { borrowNetworkVariables, lackingNetworkVariablesOf, networkEnvironment } from './proxy.ts';

const CA = { SSL_CERT_FILE: '/etc/company.pem' };
const PROXY = { https_proxy: 'http://proxy.example.org' };
const SERVICE = { ...PROXY, no_proxy: 'example.org', ...CA };

test.each([
  ['no variables gets those of the service', {}, SERVICE],
  ['a proxy keeps it, without the exceptions of the service', { HTTPS_PROXY: 'http://other.example.org' }, CA],
  ['an empty proxy connects directly', { HTTPS_PROXY: '' }, CA],
  ['exceptions and a CA keeps them', { NO_PROXY: '*', SSL_CERT_FILE: '/own.pem' }, PROXY],
])('a shell with %s', (_, own, lacking) => {
  expect(lackingNetworkVariablesOf({ ...SERVICE, OTHER: 'value' }, own)).toEqual(lacking);
});

test('a borrowed proxy does not reach the binaries that a command starts', () => {
  onTestFinished(() => borrowNetworkVariables({}, {}));
  borrowNetworkVariables(PROXY, {});
  expect(networkEnvironment()).toMatchObject(PROXY);
  expect(process.env['https_proxy']).not.toBe(PROXY.https_proxy);
});

test('a borrowed proxy has the exceptions of the shell and of the service', () => {
  onTestFinished(() => borrowNetworkVariables({}, {}));
  borrowNetworkVariables(SERVICE, { NO_PROXY: 'localhost' });
  expect(networkEnvironment()['no_proxy']).toBe('localhost,example.org');
});
