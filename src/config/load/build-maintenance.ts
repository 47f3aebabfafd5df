/** Builds the part of a cluster's configuration for compaction, defragmentation and the NOSPACE alarm. */
import type { CLUSTER_OPTIONS } from '../options/cluster.ts';
import { DEFAULT_KEEP } from '../options/maintenance.ts';
import { maskText } from './problems.ts';
import type { Section } from './section.ts';
import type { Values } from '../values.ts';
import { maskQuery } from '../../util/net/mask-query.ts';

const METRICS_URL = /^https?:\/\/(\{host\}|\[[0-9a-fA-F:.%]+\]|[A-Za-z0-9._-]+)(:\d{1,5})?(\/[\x21-\x7e]*)?$/;

export function buildMaintenance(section: Section, { maintenance, tls }: Values<typeof CLUSTER_OPTIONS>) {
  const { emergencyKeepMs, emergencyKeepRevisions, metricsUrl, metricsCaFile, metricsCertFile, metricsKeyFile, ...others } = maintenance;
  section.checkPair('maintenance.metricsCertFile', 'maintenance.metricsKeyFile');
  if (metricsUrl !== undefined && !METRICS_URL.test(metricsUrl)) {
    const value = JSON.stringify(maskText(maskQuery(metricsUrl)));
    section.problem('maintenance.metricsUrl', 'a URL such as http://{host}:2381/metrics', { value });
  }
  // If it is set, `keep` overrides the retention of etcd. Added protection must not do that, so it applies beside the default.
  const minKeep = section.entry('maintenance.keep').isAdded === true ? maintenance.keep : undefined;
  const isLonger = minKeep !== undefined && 'ms' in minKeep && minKeep.ms > DEFAULT_KEEP.ms;
  return {
    ...others,
    ...(minKeep !== undefined && { minKeep, keep: isLonger ? minKeep : DEFAULT_KEEP }),
    emergencyKeep: { revisions: emergencyKeepRevisions, ms: emergencyKeepMs },
    /** These options give way to NOSPACE, or to etcd's own retention, unless they are set. Undefined if the user has not set the option. */
    setBy: {
      compaction: maintenance.compaction === 'off' ? setBy(section, 'compaction') : undefined,
      emergencyKeep: setBy(section, 'emergencyKeep', 'emergencyKeepRevisions'),
      allowSingleMember: setBy(section, 'allowSingleMember'),
      settle: setBy(section, 'settle'),
      keep: minKeep === undefined ? setBy(section, 'keep') : undefined,
    },
    metrics: {
      /** `{host}` stands for the host of each member. If undefined, the member's client URL is used. */
      url: metricsUrl,
      caFile: metricsCaFile ?? tls.caFile,
      certFile: metricsCertFile ?? tls.certFile,
      keyFile: metricsKeyFile ?? tls.keyFile,
    },
  };
}

function setBy(section: Section, ...paths: readonly string[]): 'flag' | 'configuration' | undefined {
  const kinds = paths.map((path) => section.entry(`maintenance.${path}`).origin.kind);
  if (kinds.includes('flag')) return 'flag';
  return kinds.every((kind) => kind === 'default') ? undefined : 'configuration';
}
