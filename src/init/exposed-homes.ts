/** Finds the home directories that the drop-ins of 1.6.0 mount for a single host file, and words the fix. */
import { readText } from '../platform/instances/files.ts';
import { serviceDirectives, splitWords } from '../platform/instances/unit-syntax.ts';
import { orUndefined } from '../util/fallback.ts';
import { isWithin } from '../util/mounts.ts';
import { command } from '../util/quote.ts';
import { type HostFileMounts, isWholeHome } from './host-files.ts';
import { APPLY_DROP_INS, dropInPathsOf } from './installed-service.ts';
import { readOnlyBindOf } from './units.ts';

export interface ExposedHome {
  readonly directory: string;
  /** Includes the fix. */
  readonly warning: string;
}

/** @param mounts what the host files need */
export async function findExposedHomes(mounts: HostFileMounts, dropIns = dropInPathsOf('init.conf')): Promise<ExposedHome[]> {
  const needed = [...mounts.values()].flat();
  const bound = await readBoundPaths(dropIns);
  const exposed: ExposedHome[] = [];
  for (const [directory, files] of bound) {
    if (needed.includes(directory)) continue;
    const isPersonal = mounts.has(directory) || (await isWholeHome(directory));
    if (!isPersonal) continue;
    // What lies in another bound directory, such as ~/.kube, is left to the line of that directory.
    const served = [...mounts].filter(([each]) => each === directory || (isWithin(each, directory) && !bound.has(each)));
    const replacements = served.flatMap(([, paths]) => paths).filter((path) => !bound.has(path));
    const warning = `the drop-in init.conf lets the service read all of ${directory}, which backup.files does not need`;
    exposed.push({ directory, warning: `${warning}: ${fixOf(directory, replacements, files)}` });
  }
  return exposed;
}

/** Returns the drop-ins that mount each path. */
async function readBoundPaths(dropIns: readonly string[]): Promise<Map<string, string[]>> {
  const bound = new Map<string, string[]>();
  for (const file of dropIns) {
    const values = serviceDirectives([(await readText(file)) ?? '']).get('BindReadOnlyPaths') ?? [];
    for (const value of values) {
      const [source = '', ...others] = splitWords(value);
      const isWrittenByInit = source.startsWith('-') && others.length === 0;
      const path = source.slice(1).replaceAll('%%', '%');
      if (isWrittenByInit) bound.set(path, [...(bound.get(path) ?? []), file]);
    }
  }
  return bound;
}

/** The command changes one line, so the operator's own edits stay. */
function fixOf(directory: string, replacements: readonly string[], files: readonly string[]): string {
  const [line, ...lines] = orUndefined(() => [directory, ...replacements].map(readOnlyBindOf)) ?? [];
  if (line === undefined) return `move the host files to another directory, and remove its BindReadOnlyPaths= from ${files.join(', ')}`;
  // No path of a unit has a colon or a backslash.
  const address = `\\:^${line.replaceAll(/[.*[^$]/g, '\\$&')}$:`;
  const action = lines.length === 0 ? 'd' : `c ${lines.join('\\n')}`;
  return `run \`${command('sed', '-i', address + action, ...files)} && ${APPLY_DROP_INS}\``;
}
