/** Predicts the next start of etcd after a change of its settings, so that it can be checked while etcd still runs. Pure. */
import { basename, dirname, isAbsolute, join } from 'node:path';
import type { Launch } from '../instances/types.ts';
import { configFileOf, type Setting, settingOf } from '../settings.ts';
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
