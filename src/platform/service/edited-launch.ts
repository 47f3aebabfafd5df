/** Predicts the next start of etcd after a change of its settings, and compares a started process with it. Pure. */
import { basename, dirname, isAbsolute, join } from 'node:path';
import type { Launch } from '../instances/types.ts';
import { configFileOf, type Setting, settingOf } from '../settings.ts';
import { unknownIn } from '../statefulset/unknown-values.ts';
import type { SettingChange } from './settings-text.ts';

const URL_FIELDS = new Map<string, readonly [field: keyof Launch, fallback: string]>([
  ['initial-advertise-peer-urls', ['peerUrls', 'http://localhost:2380']],
  ['advertise-client-urls', ['clientUrls', 'http://localhost:2379']],
  ['listen-client-urls', ['listenClientUrls', 'http://localhost:2379']],
]);
const TLS_FILE_FLAG = /(?:cert|key|trusted-ca)-file$/;

/** The change must leave the name and the directories alone. */
export function withChange(launch: Launch, change: SettingChange): Launch {
  const edited = { ...launch, settings: settingsWith(launch, change), tlsFiles: tlsFilesWith(launch, change) };
  const urlField = URL_FIELDS.get(change.flag);
  if (urlField === undefined) return edited;
  const [field, fallback] = urlField;
  return { ...edited, [field]: (change.value ?? fallback).split(',') };
}

/** Returns the settings that a process lacks, or has in another form than its definition. What is unknown does not differ. */
export function differingFlagsOf(defined: Launch, running: Launch): string[] {
  if (!defined.complete || !running.complete) return [];
  // The entry point of an image may add flags, and Kubernetes adds environment variables.
  const added = defined.binary === undefined ? [] : running.settings.filter(({ source }) => source === 'flag');
  const names = new Set([...defined.settings, ...added].map(({ name }) => name));
  const isKnown = (name: string): boolean => unknownIn(settingOf(defined, name) ?? '') === undefined;
  return [...names].filter((name) => isKnown(name) && settingOf(defined, name) !== settingOf(running, name));
}

/** The new value always counts as a flag too, because the binary can check a flag without starting. */
function settingsWith({ settings }: Launch, { flag, value }: SettingChange): Setting[] {
  const kept = settings.filter(({ name }) => name !== flag);
  if (value === undefined) return kept;
  const sources: Setting['source'][] = configFileOf(settings) === undefined ? ['flag'] : ['flag', 'file'];
  return [...kept, ...sources.map((source) => ({ name: flag, value, source }))];
}

function tlsFilesWith(launch: Launch, { flag, value }: SettingChange): Record<string, string> {
  const { [flag]: _replaced, ...kept } = launch.tlsFiles ?? {};
  const path = value !== undefined && TLS_FILE_FLAG.test(flag) ? hostPathOf(value, launch) : undefined;
  return path === undefined ? kept : { ...kept, [flag]: path };
}

/** In a container, only the directories of the present TLS files are known to be mounted. */
function hostPathOf(written: string, launch: Launch): string | undefined {
  for (const [flag, onHost] of Object.entries(launch.tlsFiles ?? {}))
    if (dirname(settingOf(launch, flag) ?? '') === dirname(written)) return join(dirname(onHost), basename(written));
  return launch.image === undefined && isAbsolute(written) ? written : undefined;
}
