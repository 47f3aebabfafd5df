// @programs helm helm-3
/** The chart and the configuration file merge `clusterDefaults` by the same rules. */
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import fc from 'fast-check';
import { expect, test } from 'vitest';
import { parse } from 'yaml';
import { setNested } from '../../../src/config/load/schema.ts';
import { printedConfig } from '../../../src/config/print.ts';
import { CHART, configFileOf, render } from '../../support/kubernetes/kube-chart.ts';
import { loadText, type Values } from './chart-settings.ts';

const RECIPIENTS = [
  'age1ql3z7hjy54pw3hyww5ayyfg7zqgvc7w3j2elw8zmrj2kg5sfn9aqmcac8p',
  'age1lggyhqrw2nlhcxprm67z43rta597azn8gknawjehu9d9dl0jq3yqqvfafg',
];
/** Helm sorts the keys of a map, so these are in alphabetical order. */
const stores = { far: { type: 's3', bucket: 'far' }, near: { type: 's3', bucket: 'near' } };

/** Each row has the alternatives for one option. Helm's own merge functions treat empty values specially, so these are among them. */
const CHOICES: readonly (readonly Values[])[] = [
  [{ discover: true }, { discover: false }],
  [{ password: 'env:PASSWORD' }, { passwordFile: '/password' }],
  [{ 'tls.caFile': '/one.crt' }, { 'tls.caFile': '/two.crt' }, { tls: {} }],
  [{ 'backup.schedule': '0 2 * * *' }, { 'backup.schedule': 'off' }],
  [{ 'backup.retries': 0 }, { 'backup.retries': 5 }],
  [{ 'backup.label': 'yes' }, { 'backup.label': '007' }],
  [{ 'backup.stores': ['near', 'far'] }, { 'backup.stores': ['far'] }, { 'backup.stores': 'near' }],
  [{ 'backup.heartbeatUrl': 'credential:ping' }, { 'backup.heartbeatUrlFile': '/ping' }],
  [{ 'encryption.recipients': RECIPIENTS }, { 'encryption.recipients': RECIPIENTS.slice(1) }, { 'encryption.recipients': [] }],
  [{ 'signing.key': 'credential:signing' }, { 'signing.keyFile': '/signing' }],
  [{ 'maintenance.quota': 8_589_934_592 }, { 'maintenance.quota': '4GiB' }],
  [{ 'retention.keepDaily': 0 }, { 'retention.keepDaily': 30 }],
  [{ 'retention.keepYearly': 0 }, { 'retention.keepYearly': 3 }],
];

const anyOptions = fc.tuple(...CHOICES.map((row) => fc.constantFrom<Values>({}, ...row))).map((chosen) => {
  const options: Values = {};
  for (const [path, value] of chosen.flatMap((each) => Object.entries(each))) setNested(options, path, value);
  return options;
});

const chartValues = readFileSync(join(CHART, 'values.yaml'), 'utf8').replaceAll(': default ', ': ');
const chartDefaults = (parse(chartValues) as { clusterDefaults: { retention: Values } }).clusterDefaults;

test.each([1, 2, 3, 4])('generated defaults and clusters give the same options in both: seed %d', async (seed) => {
  const [defaults = {}, ...own] = fc.sample(anyOptions, { seed, numRuns: 9 });
  const clusters = Object.fromEntries(
    own.map((options, index) => [`c${index}`, { ...options, endpoints: [`https://10.0.0.${index}:2379`] }]),
  );
  // The chart adds its own defaults, so the file needs them too.
  const retention = { ...chartDefaults.retention, keepWithin: '3d', ...(defaults['retention'] as Values) };
  const clusterDefaults = { ...chartDefaults, ...defaults, user: 'root', retention };

  const helm = seed % 2 === 0 ? 'helm' : 'helm-3';
  const { manifests } = await render({ mode: 'deployment', clusterDefaults, config: { clusters, stores } }, 'etcd-warden', helm);
  const ofChart = printedConfig(loadText(configFileOf(manifests))).values['clusters'];
  const ofFile = printedConfig(loadText(JSON.stringify({ clusterDefaults, clusters, stores }))).values['clusters'];
  expect(Object.keys(ofFile as Values)).toHaveLength(own.length);
  expect(ofChart).toEqual(ofFile);
});

test.each(['off', false])('%s ends what a cluster inherits', async (off) => {
  const inherited = { user: 'root', password: 'env:PASSWORD', changes: { keep: '7d' }, encryption: { recipients: RECIPIENTS } };
  const clusterDefaults = { ...inherited, backup: { heartbeatUrl: 'credential:ping' }, retention: { keepDaily: 7 } };
  const own = { user: off, changes: { keep: off }, encryption: { recipients: off }, backup: { heartbeatUrl: off } };
  const clusters = { main: { ...own, endpoints: ['https://10.0.0.1:2379'] } };
  const { manifests } = await render({ mode: 'deployment', clusterDefaults, config: { clusters, stores } });
  expect(loadText(configFileOf(manifests)).config.clusters['main']).toMatchObject({
    user: undefined,
    changes: { keepMs: undefined },
    encryption: { recipients: [] },
    // In this test every file exists, also the cluster's own credential.
    backup: { heartbeatUrl: { origin: 'credential main.heartbeat-url' } },
  });
});
