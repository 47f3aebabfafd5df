/** Finds the edits that change etcd's settings in a systemd unit. Each setting is changed where it is defined. */
import { mkdir, mkdtemp, readFile, realpath, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { basename, dirname, join } from 'node:path';
import { readUnit } from '../instances/units.ts';
import { type SettingsFile, type UsedSettings, variableOf, withConfigFile } from '../settings.ts';
import { kindOf } from './config-values.ts';
import { cannotSetError, type FileEdit, isApplied, type SettingChange, withConfigValue, withFlag, withVariable } from './settings-text.ts';

/** The name sorts after the drop-ins that it overrides. */
const OWN_DROP_IN = 'zz-etcd-warden.conf';

type Texts = ReadonlyMap<string, string>;

interface Sources {
  readonly unit: string;
  readonly files: readonly SettingsFile[];
  readonly environmentFile: string | undefined;
}

/**
 * @param unit the full name, such as `etcd.service`
 * @param options.environmentFile is preferred for a setting that no file defines
 * @param options.root replaces `/` in tests
 * @throws WardenError `refused` if no edit has the wanted effect
 */
export async function planUnitEdits(
  unit: string,
  changes: readonly SettingChange[],
  signal: AbortSignal,
  { environmentFile, root = '/' }: { readonly environmentFile?: string | undefined; readonly root?: string } = {},
): Promise<FileEdit[]> {
  const { files = [], next } = (await readUnit(unit, root, signal, { isEtcd: true })) ?? {};
  const config = files.find(({ kind }) => kind === 'config');
  const read = async ({ path }: SettingsFile): Promise<[string, string]> => [path, await readFile(join(root, path), 'utf8')];
  const before: Texts = new Map(await Promise.all((config === undefined ? files : [config]).map(read)));
  const tryTexts = async (edited: Texts): Promise<UsedSettings | undefined> => {
    if (config !== undefined) return tryConfig(edited.get(config.path)!);
    const isEnvironment = (path: string): boolean => files.some((file) => file.kind === 'environment' && file.path === path);
    const isSameUnit = [...edited].every(([path, text]) => isEnvironment(path) || before.get(path) === text);
    return isSameUnit ? (await readUnit(unit, root, signal, { isEtcd: true, replaced: edited }))?.next : tryUnit(unit, edited, signal);
  };
  let texts = before;
  // In a configuration file, a number in quotes reads like the wanted value, but etcd rejects it.
  const mayBeMistyped = ({ flag, value }: SettingChange): boolean =>
    config !== undefined && value !== undefined && kindOf(flag) !== undefined;
  for (const change of changes.filter((each) => next === undefined || !isApplied(next, each) || mayBeMistyped(each))) {
    const earlier = changes.slice(0, changes.indexOf(change) + 1);
    let found: Texts | undefined;
    for (const { path, text } of candidatesFor(change, { unit, files, environmentFile }, texts)) {
      const edited = new Map([...texts, [path, text]]);
      const used = await tryTexts(edited);
      if (used !== undefined && earlier.every((each) => isApplied(used, each))) {
        found = edited;
        break;
      }
    }
    if (found === undefined) throw cannotSetError(unit, change);
    texts = found;
  }
  const changed = [...texts].filter(([path, text]) => before.get(path) !== text);
  // Replacing a symlink would detach the file from whatever manages its target.
  return Promise.all(changed.map(async ([path, text]) => ({ path: await realpath(join(root, path)).catch(() => join(root, path)), text })));
}

/** Returns the possible edits, best first. Their paths are relative to the root. */
function candidatesFor(change: SettingChange, { unit, files, environmentFile }: Sources, texts: Texts): FileEdit[] {
  const textOf = (path: string): string => texts.get(editablePathOf(path)) ?? texts.get(path) ?? '';
  const edit = (path: string, how: (text: string, change: SettingChange) => string): FileEdit => ({
    path: editablePathOf(path),
    text: how(textOf(path), change),
  });
  const config = files.find(({ kind }) => kind === 'config');
  if (config !== undefined) return [{ path: config.path, text: withConfigValue(textOf(config.path), change) }];
  const lastFirst = files.toReversed();
  const environments = lastFirst.filter(({ kind }) => kind === 'environment');
  const defining = environments.filter(({ text }) => text.includes(variableOf(change.flag)));
  const preferred = environments.filter(({ path }) => `/${path}` === environmentFile);
  const dropIn = `etc/systemd/system/${unit}.d/${OWN_DROP_IN}`;
  return [
    ...defining.map(({ path }) => edit(path, withVariable)),
    ...lastFirst.map(({ path }) => edit(path, withFlag)).filter(({ path, text }) => text !== textOf(path)),
    ...[...preferred, ...environments.slice(0, 1)].map(({ path }) => edit(path, withVariable)),
    edit(dropIn, (text) => withVariable(text || '[Service]\n', change, 'Environment=')),
  ];
}

/** Package updates replace packaged units, so the change goes into a copy in /etc, which overrides them. */
function editablePathOf(path: string): string {
  const isPackaged = /^(?:usr\/)?lib\/systemd\/system\//.test(path);
  return isPackaged ? join('etc/systemd/system', dirname(path).endsWith('.d') ? basename(dirname(path)) : '', basename(path)) : path;
}

function tryConfig(text: string): Promise<UsedSettings> {
  return withConfigFile([{ name: 'config-file', value: 'edited', source: 'flag' }], () => Promise.resolve(text));
}

/** Reads the unit from a private copy of its files. */
async function tryUnit(unit: string, texts: Texts, signal: AbortSignal): Promise<UsedSettings | undefined> {
  const root = await mkdtemp(join(tmpdir(), 'etcd-warden-unit-'));
  try {
    for (const [path, text] of texts) {
      await mkdir(dirname(join(root, path)), { recursive: true });
      await writeFile(join(root, path), text);
    }
    return (await readUnit(unit, root, signal, { isEtcd: true }))?.next;
  } finally {
    await rm(root, { recursive: true, force: true });
  }
}
