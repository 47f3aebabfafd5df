/** Plans the drop-ins and units that let the services work with a cluster. */
import { join } from 'node:path';
import { isWithin, readMounts } from '../util/mounts.ts';
import { readUsedPath } from './directories.ts';
import type { NewFile } from './files.ts';
import { DAEMON_UNIT, UNIT_DIRECTORY } from './installed-service.ts';
import { readServiceUser } from './handover.ts';
import { canUserEnter, chooseOpening, MOUNTS_UNIT, mountsUnitOf, readMountTimeout, type StoreOpening } from './store-mounts.ts';
import { dropInOf, type ServiceNeeds, type UsedPath } from './units.ts';

export interface DropInRequest {
  readonly dropIns: readonly string[];
  /** Its paths are all required. The plan makes those of `optionalStores` optional. */
  readonly needs: ServiceNeeds;
  /** The unit that the daemon starts with itself. */
  readonly daemonWants: string | undefined;
  /** The directories of the stores, without symbolic links. Empty for a sole store, which the services need. */
  readonly optionalStores: readonly string[];
  /** It has no symbolic links. */
  readonly stateDir: string;
}

export async function planDropIns(request: DropInRequest, signal: AbortSignal): Promise<{ files: NewFile[]; warnings: string[] }> {
  const { needs } = request;
  const { openings, paths } = await planSandbox(request);
  const mountPoints = [...new Set([...openings.values()].flatMap((opening) => opening.mountPoints))];
  const planned: ServiceNeeds = {
    ...needs,
    paths,
    startsAfter: mountPoints.length === 0 ? undefined : MOUNTS_UNIT,
    opensRootHome: !needs.readsAllFiles && needs.paths.some(({ path }) => isWithin(path, '/root')),
  };

  const mountsUnits = mountPoints.length === 0 ? [] : [await planMountsUnit([...openings.values()], signal)];
  const dropIns = request.dropIns.map((path) => {
    const wants = path.includes(`/${DAEMON_UNIT}.d/`) ? request.daemonWants : undefined;
    return { path, content: dropInOf(planned, wants) };
  });
  const limits = new Set([...openings.values()].flatMap(({ warning }) => warning ?? []));
  return { files: [...mountsUnits, ...dropIns], warnings: [...limits] };
}

async function planMountsUnit(openings: readonly StoreOpening[], signal: AbortSignal): Promise<NewFile> {
  const bound = openings.filter(({ isBound }) => isBound).flatMap(({ mountPoints }) => mountPoints);
  const content = mountsUnitOf(openings, await readMountTimeout(bound, signal));
  return { path: join(UNIT_DIRECTORY, MOUNTS_UNIT), content, replaces: true };
}

/** A directory that the sandbox hides for one path hides every store below it, unless that store is bound too. */
async function planSandbox(request: DropInRequest): Promise<{ openings: Map<string, StoreOpening>; paths: UsedPath[] }> {
  const { paths: needed, readsAllFiles } = request.needs;
  // The service owns the directories that it writes to. Hiding one for a path inside it would hide its own files.
  const isOwn = (directory: string): boolean => needed.some(({ path, writable }) => writable && isWithin(directory, path));
  const exposingOwn = (used: UsedPath): UsedPath =>
    used.closedParent !== undefined && isOwn(used.closedParent) ? { ...used, closedParent: undefined } : used;
  const planBeside = async (hidden: readonly string[]): ReturnType<typeof planSandbox> => {
    const openings = await chooseOpenings(request, hidden);
    const paths = await Promise.all(needed.map((used) => withOpening(used, openings, readsAllFiles)));
    return { openings, paths: paths.map(exposingOwn) };
  };
  const alone = await planBeside([]);
  return planBeside(alone.paths.flatMap(({ closedParent }) => closedParent ?? []));
}

/**
 * Returns the opening for each writable directory without which the services must start.
 * @param hidden the directories that the sandbox replaces with empty ones
 */
async function chooseOpenings(
  { needs, optionalStores, stateDir }: DropInRequest,
  hidden: readonly string[],
): Promise<Map<string, StoreOpening>> {
  const [mounts, user] = await Promise.all([readMounts(), readServiceUser()]);
  const canEnter = async (directory: string): Promise<boolean> =>
    needs.readsAllFiles || (!hidden.includes(directory) && canUserEnter(directory, user));
  const openings = new Map<string, StoreOpening>();
  for (const { path, writable } of needs.paths) {
    if (writable && path !== stateDir) openings.set(path, await chooseOpening(path, mounts, canEnter));
  }
  // The directory of drills or of the change log must not tie the services to the mount of a store either.
  const ofStores = optionalStores.flatMap((path) => openings.get(path)?.mountPoints ?? []);
  const isOptional = (path: string): boolean => optionalStores.includes(path) || ofStores.some((point) => isWithin(path, point));
  return new Map([...openings].filter(([path]) => isOptional(path)));
}

async function withOpening(used: UsedPath, openings: ReadonlyMap<string, StoreOpening>, readsAllFiles: boolean): Promise<UsedPath> {
  const opening = used.writable ? openings.get(used.path) : undefined;
  if (opening === undefined) return used;
  const opened = await readUsedPath(opening.directory, true);
  return { ...opened, closedParent: readsAllFiles ? undefined : opened.closedParent, isOptional: true };
}
