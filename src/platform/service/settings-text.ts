/** Changes etcd settings in the text of a file, and leaves the rest of it alone. Callers check the effect by reading the result. Pure. */
import { isAlias, isMap, isScalar, isSeq, type Node, parseDocument, Scalar, YAMLMap, type YAMLSeq } from 'yaml';
import { refused, type WardenError } from '../../errors.ts';
import { NeedsManualSteps } from '../manual-steps.ts';
import { configFileOf, SECTION_PREFIXES, type UsedSettings, settingOf, variableOf } from '../settings.ts';
import { tryParseJson } from '../../util/values.ts';
import { configKeyOf, configValueOf, kindOf } from './config-values.ts';

export interface SettingChange {
  /** Without its dashes. */
  readonly flag: string;
  /** Undefined removes the setting. */
  readonly value: string | undefined;
}

export interface FileEdit {
  readonly path: string;
  readonly text: string;
}

/** etcd treats an empty value like none. */
export function isApplied(used: Pick<UsedSettings, 'settings'>, { flag, value }: SettingChange): boolean {
  if (configFileOf(used.settings) === undefined) return (settingOf(used, flag) || undefined) === value;
  const { section = '', key = flag } = configKeyOf(flag) ?? {};
  const written = settingOf(used, `${SECTION_PREFIXES.get(section) ?? ''}${key}`) || undefined;
  return written === (value === undefined ? undefined : String(configValueOf(flag, value)));
}

export function cannotSetError(where: string, { flag, value }: SettingChange): WardenError {
  return new NeedsManualSteps(
    `cannot ${value === undefined ? 'remove' : 'set'} ${flag} in the settings of ${where}`,
    'give etcd its settings directly, not through a script',
  );
}

/** Each of these would make a member start a cluster of its own, or conflicts with `initial-cluster`. */
const BOOTSTRAP_FLAGS = ['force-new-cluster', 'discovery', 'discovery-srv', 'discovery-token', 'discovery-endpoints'];

/** With `existing`, a member that loses its data fails to start, instead of serving an empty database. */
export function membershipChanges(peerUrls: readonly string[], initialCluster: string, used: UsedSettings): SettingChange[] {
  const advertised = settingOf(used, 'initial-advertise-peer-urls') ?? 'http://localhost:2380';
  const isAdvertised = isSameList(advertised, peerUrls.join(','));
  const isListed = isSameList(settingOf(used, 'initial-cluster') ?? '', initialCluster);
  return [
    ...(isAdvertised ? [] : [{ flag: 'initial-advertise-peer-urls', value: peerUrls.join(',') }]),
    ...(isListed ? [] : [{ flag: 'initial-cluster', value: initialCluster }]),
    { flag: 'initial-cluster-state', value: 'existing' },
    ...BOOTSTRAP_FLAGS.filter((flag) => settingOf(used, flag) !== 'false').map((flag) => ({ flag, value: undefined })),
  ].filter((change) => !isApplied(used, change));
}

/** Like {@link membershipChanges}, but keeps the two settings of a join even if they seem to be set already. */
export function joinChanges(peerUrls: readonly string[], initialCluster: string, used: UsedSettings): SettingChange[] {
  const wanted = [
    { flag: 'initial-cluster', value: initialCluster },
    { flag: 'initial-cluster-state', value: 'existing' },
  ];
  const others = membershipChanges(peerUrls, initialCluster, used).filter(({ flag }) => wanted.every((each) => each.flag !== flag));
  return [...wanted, ...others];
}

/** Compares comma-separated lists in any order. */
export function isSameList(left: string, right: string): boolean {
  const itemsOf = (list: string): string[] => list.match(/[^\s,]+/g)?.toSorted() ?? [];
  return itemsOf(left).join() === itemsOf(right).join();
}

/**
 * Edits a file of `NAME=value` lines. A variable that is not there is appended.
 * @param prefix `Environment=` for a unit
 */
export function withVariable(text: string, { flag, value }: SettingChange, prefix = ''): string {
  const start = `${prefix}${variableOf(flag)}`;
  const assignment = new RegExp(String.raw`^([ \t]*${start}[ \t]*=[ \t]*)(?:(")[^"]*"|(')[^']*'|(?:\\\r?\n|[^\r\n])*)`, 'gm');
  if (assignment.test(text))
    return text.replace(
      assignment,
      (_, head: string, double = '', single = '') => `${head}${double}${single}${value ?? ''}${double}${single}`,
    );
  const newline = text.includes('\r\n') ? '\r\n' : '\n';
  return `${text}${text === '' || text.endsWith('\n') ? '' : newline}${start}=${value ?? ''}${newline}`;
}

/** Edits a flag on a command line, in a unit or in an environment variable. */
export function withFlag(text: string, { flag, value }: SettingChange): string {
  const written = String.raw`(?:\\"[^"]*\\"|"[^"]*"|'[^']*'|[^\s"'\\]+)`;
  // Go does not take the next word as the value of a Boolean flag.
  const isBoolean = kindOf(flag) === 'boolean' || value === 'true' || value === 'false';
  const separator = isBoolean ? '=' : String.raw`(?:=|(?:\s|\\\r?\n)+(?!-))`;
  const pattern = new RegExp(String.raw`^[ \t]*[#;].*|(?<![\w-])(--?${flag})(?![\w-])(?:${separator}${written})?`, 'gm');
  const replacement = (name: string): string => (value === undefined ? '' : `${name}=${value}`);
  return text.replace(pattern, (all, name: string | undefined) => (name === undefined ? all : replacement(name)));
}

/** etcd and the kubelet read YAML 1.1, in which `0644` is octal. */
const YAML_INPUT = { version: '1.1', uniqueKeys: false, logLevel: 'silent' } as const;
/** As kubeadm writes it. */
const YAML_OUTPUT = { lineWidth: 0, indentSeq: false } as const;

/**
 * Edits the `--config-file`.
 * @throws WardenError `refused` for a setting that the file cannot have
 */
export function withConfigValue(text: string, { flag, value }: SettingChange): string {
  const document = parseDocument(text, YAML_INPUT);
  const root = document.contents;
  if (document.errors.length > 0 || !isMap(root)) return text;
  const location = configKeyOf(flag);
  if (location === undefined)
    throw refused(
      `etcd does not read ${flag} from its configuration file`,
      'to use it, give etcd all its settings as flags or environment variables',
    );
  const map = location.section === undefined ? root : ensureSection(root, location.section);
  const typed = value === undefined ? undefined : document.createNode(configValueOf(flag, value));
  setEntry(map, location.key, typed);
  const isJson = tryParseJson(text) !== undefined;
  return isJson ? `${JSON.stringify(document.toJS(), undefined, 2)}\n` : document.toString(YAML_OUTPUT);
}

/** etcd matches keys in any case. */
function entriesOf({ items }: YAMLMap, name: string): YAMLMap['items'] {
  return items.filter(({ key }) => isScalar(key) && String(key.value).toLowerCase() === name);
}

function ensureSection(root: YAMLMap, name: string): YAMLMap {
  const present = entriesOf(root, name).at(-1)?.value;
  if (isMap(present) && present.anchor === undefined) return present;
  if (isMap(present) || isAlias(present))
    throw refused(`${name} shares its settings through a YAML anchor`, 'edit the configuration file manually');
  const section = new YAMLMap();
  setEntry(root, name, section);
  return section;
}

/** Leaves one entry with this name, or none. A new node replaces the old one, whose quotes would make a number a text. */
function setEntry(map: YAMLMap, name: string, value: Node | undefined): void {
  const entries = entriesOf(map, name);
  const kept = value === undefined ? undefined : entries[0];
  map.items = map.items.filter((entry) => entry === kept || !entries.includes(entry));
  if (value === undefined) return;
  if (kept === undefined) return map.set(name, value);
  if (isScalar(kept.value)) Object.assign(value, { comment: kept.value.comment, anchor: kept.value.anchor });
  kept.value = value;
}

/** Edits the etcd container of a pod. The setting becomes a flag, because etcd rejects one that is also a variable. */
export function withPodFlag(text: string, { flag, value }: SettingChange): string {
  const document = parseDocument(text, YAML_INPUT);
  const containers = document.getIn(['spec', 'containers'], true);
  const container = isSeq(containers) ? containers.items.filter(isMap).find(runsEtcd) : undefined;
  if (document.errors.length > 0 || container === undefined) return text;
  const lists = ['command', 'args'].flatMap((field) => listIn(container, field) ?? []);
  const env = listIn(container, 'env');
  const isVariable = (item: unknown): boolean => isMap(item) && item.get('name') === variableOf(flag);
  const spliced = value === undefined || env?.items.some(isVariable) === true ? undefined : withOneLine(text, lists, flag, value);
  if (spliced !== undefined) return spliced;
  let position: { readonly list: YAMLSeq; readonly index: number } | undefined;
  for (const list of lists)
    for (let index = list.items.length - 1; index >= 0; index--) {
      const [, name, rest] = /^--?([^=]+)(=?)/.exec(textAt(list, index)) ?? [];
      if (name !== flag) continue;
      const hasSeparateValue = rest === '' && !(textAt(list, index + 1) || '-').startsWith('-');
      list.items.splice(index, hasSeparateValue ? 2 : 1);
      position = { list, index };
    }
  if (env !== undefined) env.items = env.items.filter((item) => !isVariable(item));
  const { list = lists.at(-1), index = list?.items.length ?? 0 } = position ?? {};
  if (value !== undefined) list?.items.splice(index, 0, new Scalar(`--${flag}=${value}`));
  return document.toString(YAML_OUTPUT);
}

/** Keeps the layout of all other lines. Returns undefined unless the flag is one line of a block list, or would be. */
function withOneLine(text: string, lists: readonly YAMLSeq[], flag: string, value: string): string | undefined {
  const args = lists.flatMap(({ items }) => items.filter((item) => isScalar(item)));
  const [own, another] = args.filter((arg) => new RegExp(`^--?${flag}(?:=|$)`).test(String(arg.value)));
  const [start = 0, end = 0] = (own ?? args.at(-1))?.range ?? [];
  const lead = text.slice(text.lastIndexOf('\n', start) + 1, start);
  const written = text.slice(start, end);
  if (another !== undefined || !/^ *- +$/.test(lead) || written.includes('\n') || /[\s"'\\]/.test(value)) return undefined;
  const quote = /^["']/.exec(written)?.[0] ?? '';
  if (own !== undefined)
    return written.includes('=') ? `${text.slice(0, start)}${quote}--${flag}=${value}${quote}${text.slice(end)}` : undefined;
  const lineEnd = end + text.slice(end).search(/\r?\n|$/);
  return `${text.slice(0, lineEnd)}${text.includes('\r\n') ? '\r\n' : '\n'}${lead}--${flag}=${value}${text.slice(lineEnd)}`;
}

function runsEtcd(container: YAMLMap): boolean {
  const command = listIn(container, 'command');
  return command === undefined ? container.get('name') === 'etcd' : textAt(command, 0).split('/').at(-1) === 'etcd';
}

function listIn(map: YAMLMap, field: string): YAMLSeq | undefined {
  const found = map.get(field, true);
  return isSeq(found) ? found : undefined;
}

function textAt({ items }: YAMLSeq, index: number): string {
  const item = items[index];
  return isScalar(item) ? String(item.value) : '';
}
