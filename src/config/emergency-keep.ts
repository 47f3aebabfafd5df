/** The lesser of the two emergency limits applies, so the default of one undercuts a generous value of the other. */
import { formatDurationShort } from '../util/units.ts';
import type { LoadedConfig } from './load/load.ts';

export function emergencyKeepNotesOf({ config, origins }: Pick<LoadedConfig, 'config' | 'origins'>): string[] {
  return Object.values(config.clusters).flatMap(({ name, maintenance }) => {
    const isSet = (option: string): boolean => origins[`clusters.${name}.maintenance.${option}`]?.kind !== 'default';
    const hasDuration = isSet('emergencyKeep');
    if (hasDuration === isSet('emergencyKeepRevisions')) return [];

    const { revisions, ms } = maintenance.emergencyKeep;
    const duration = formatDurationShort(ms);
    const note = hasDuration
      ? `maintenance.emergencyKeep (${duration}) protects at most ${revisions} revisions; to protect more, also raise maintenance.emergencyKeepRevisions (--emergency-keep-revisions)`
      : `maintenance.emergencyKeepRevisions (${revisions}) protects at most ${duration} of history; to protect more, also raise maintenance.emergencyKeep (--emergency-keep)`;
    return [`cluster ${name}: ${note}`];
  });
}
