/** Reads whether systemd would run the command of a unit, and as which user. */
import { hostname } from 'node:os';
import { basename, join } from 'node:path';
import { isMissing } from '../instances/files.ts';
import { conditionsIn, readUnitFiles, splitWords, withSpecifiers } from '../instances/unit-files.ts';
import { unknownIn } from '../statefulset/unknown-values.ts';
import { type Properties, runTool, showUnits, startsAtBoot } from './tools.ts';
import type { UnitFacts } from './types.ts';

/** @returns undefined if systemd does not run */
export async function readUnitFacts(name: string, signal: AbortSignal): Promise<UnitFacts | undefined> {
  const [unit] = await showUnits([name], signal);
  if (unit === undefined) return undefined;
  const wordsOf = (property: string): string[] => unit(property).flatMap(splitWords);
  const needed = neededPathsOf(unit);
  const [required, failedConditions, account, areMissing] = await Promise.all([
    showUnits(['Requires', 'Requisite', 'BindsTo'].flatMap(wordsOf), signal),
    findFailedConditions(name, signal),
    readAccount(unit, signal),
    Promise.all(needed.map(({ path }) => isMissing(path))),
  ]);
  const stateDirectories = wordsOf('StateDirectory').map((each) => join('/var/lib', each.split(':')[0]!));
  const writable = ['ReadWritePaths', 'BindPaths'].flatMap(wordsOf).map((path) => path.replace(/^[-+]+/, '').split(':')[0]!);
  return {
    name,
    unloadable: [unit, ...required]
      .map((each) => ({ unit: each('Id')[0] ?? '', state: each('LoadState')[0]! }))
      .filter(({ state }) => state !== 'loaded'),
    refusesManualStart: unit('RefuseManualStart')[0] === 'yes',
    hitStartLimit: unit('Result')[0] === 'start-limit-hit',
    startsAtBoot: startsAtBoot(unit),
    failedConditions,
    ...account,
    missing: needed.filter((_, index) => areMissing[index]),
    stateDirectories,
    writablePaths: unit('ProtectSystem')[0] === 'strict' ? [...stateDirectories, ...writable] : undefined,
    prepares: unit('ExecStartPre').length > 0,
  };
}

/** Returns the masked services whose names start with `etcd`. Their settings cannot be read, so no list of instances has them. */
export async function listMaskedUnits(signal: AbortSignal): Promise<string[]> {
  const { stdout } = await runTool(['systemctl', 'list-unit-files', '--no-legend', '--no-pager', 'etcd*.service'], signal);
  return stdout.match(/^etcd(?!-warden)\S*(?=\s+masked)/gm) ?? [];
}

/** Leaves out the paths that may be missing, patterns, and those that systemd creates or looks up in another root. */
function neededPathsOf(unit: Properties): UnitFacts['missing'] {
  const matching = (property: string, pattern: RegExp): string[] => unit(property).flatMap((value) => pattern.exec(value)?.[1] ?? []);
  const command = /^\{ path=(.*?) ; .* ignore_errors=no /;
  const inRoot = {
    ExecStartPre: matching('ExecStartPre', command),
    // An earlier command may install the binary.
    ExecStart: unit('ExecStartPre').length > 0 ? [] : matching('ExecStart', command),
    WorkingDirectory: unit('WorkingDirectory'),
    ReadWritePaths: unit('ReadWritePaths').flatMap(splitWords),
  };
  const paths = {
    EnvironmentFile: matching('EnvironmentFiles', /^([^*?[]*) \(ignore_errors=no\)$/),
    ...(['RootDirectory', 'RootImage', 'BindPaths'].flatMap(unit).length === 0 && inRoot),
  };
  const created = Object.entries({ StateDirectory: '/var/lib', RuntimeDirectory: '/run', LogsDirectory: '/var/log' }).flatMap(
    ([directive, parent]) => unit(directive).flatMap((value) => splitWords(value).map((name) => join(parent, name))),
  );
  return Object.entries(paths)
    .flatMap(([directive, each]) => each.map((path) => ({ directive, path: path.replace(/(?<=.)\/$/, '') })))
    .filter(({ path }) => path.startsWith('/') && !created.includes(path));
}

/** systemd shows only the result of the last start, so it evaluates them again. Our own drop-in keeps etcd stopped on purpose. */
async function findFailedConditions(name: string, signal: AbortSignal): Promise<string[]> {
  const files = (await readUnitFiles(name, '/'))?.files.filter(({ path }) => !basename(path).startsWith('etcd-warden')) ?? [];
  const host = { name: hostname(), machineId: undefined };
  const conditions = conditionsIn(files.map(({ text }) => text)).map((text) => withSpecifiers(text, name, host));
  if (conditions.length === 0 || conditions.some(unknownIn)) return [];
  const { code, stdout, stderr } = await runTool(['systemd-analyze', 'condition', ...conditions], signal);
  return code === 1 ? Array.from(`${stdout}${stderr}`.matchAll(/((?:Condition|Assert)\w+=.*) failed\.$/gm), ([, text]) => text!) : [];
}

async function readAccount(unit: Properties, signal: AbortSignal): Promise<Pick<UnitFacts, 'account' | 'unknownAccount'>> {
  const [[name], [group]] = [unit('User'), unit('Group')];
  const none = { account: undefined, unknownAccount: undefined };
  if (name === undefined || unit('DynamicUser')[0] === 'yes') return none;
  const named = [...(group === undefined ? [] : [group]), ...unit('SupplementaryGroups').flatMap(splitWords)];
  const [user, listed, ...groups] = await Promise.all([
    runTool(['getent', 'passwd', name], signal),
    runTool(['id', '-G', name], signal),
    ...named.map((each) => runTool(['getent', 'group', each], signal)),
  ]);
  // getent exits with 2 for an unknown name. systemd accepts a number without an entry.
  const unknownAccount = [name, ...named].find((each, index) => [user, ...groups][index]!.code === 2 && !/^\d+$/.test(each));
  if ([user, listed, ...groups].some(({ code }) => code !== 0)) return { ...none, unknownAccount };
  const [, , uid = 0, gid = 0] = user.stdout.split(':').map(Number);
  const ids = groups.map(({ stdout }) => Number(stdout.split(':')[2]));
  if (uid === 0 || unit('AmbientCapabilities').join().includes('cap_dac')) return none;
  const all = [...listed.stdout.trim().split(' ').map(Number), ...ids];
  return { ...none, account: { name, uid, gid: group === undefined ? gid : ids[0]!, groups: all } };
}
