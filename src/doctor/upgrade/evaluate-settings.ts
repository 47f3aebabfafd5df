/** Evaluates what the members use today and a later release removes: settings, the v2 API and a password format. */
import type { Member } from '../../etcd/types.ts';
import { type Setting, variableOf } from '../../platform/settings.ts';
import { command } from '../../restore/plan/shell.ts';
import { maximum } from '../../util/arrays.ts';
import { count, plural } from '../../util/plural.ts';
import type { Finding } from '../types.ts';
import { namesOf } from './evaluate-members.ts';
import { releaseOf, recommendedRelease } from './releases.ts';
import { type RemovedSetting, removedBetween } from './removed-settings.ts';
import type { UpgradeFacts } from './types.ts';
import { FORGET_REQUESTS } from './v2-leftovers.ts';

export function evaluateSettings({ view, target, settings }: UpgradeFacts): Finding[] {
  const found = new Map<string, { readonly used: Setting; readonly removed: RemovedSetting; readonly members: Member[] }>();
  for (const member of view.members) {
    const from = releaseOf(member.status?.version ?? '')?.minor ?? target.minor;
    const own = settings.get(member.id)?.settings ?? [];
    const reported = new Set<Setting>();
    for (const removed of removedBetween(from, target.minor)) {
      const used = own.find(({ name, value }) => name === removed.flag && (removed.value === undefined || removed.value === value));
      // One release may remove a value, and a later one the whole setting. The first matters.
      if (used === undefined || reported.has(used)) continue;
      reported.add(used);
      const key = `${removed.flag} ${removed.minor} ${used.source}`;
      const entry = found.get(key) ?? { used, removed, members: [] };
      entry.members.push(member);
      found.set(key, entry);
    }
  }
  return Array.from(found.values(), ({ used, removed, members }) => {
    const written = writtenAs(removed.flag, used.source);
    const { minor, instead } = removed;
    const values = removed.value === undefined ? '' : ` with the value ${removed.value}`;
    return {
      code: isRefused(used, removed) ? 'setting-refused' : 'setting-ignored',
      subject: written,
      measured: `${namesOf(members)} ${plural(members.length, 'uses', 'use')} ${written}${values}, which etcd 3.${minor} no longer supports`,
      remedy: `${instead === undefined ? 'remove it' : `use ${writtenAs(instead, used.source)} instead`} when you install etcd 3.${minor}`,
    };
  });
}

/**
 * etcd ignores unknown environment variables and unknown keys in its configuration file, but rejects an invalid value
 * of a known variable.
 */
function isRefused({ source }: Setting, { value, refusedInFile }: RemovedSetting): boolean {
  return source === 'flag' || refusedInFile === true || (source === 'variable' && value !== undefined);
}

/** @param setting a name, or a name and its value */
function writtenAs(setting: string, source: Setting['source']): string {
  const [, name = '', value = ''] = /^([^=]*)(.*)$/s.exec(setting) ?? [];
  if (source === 'flag') return `--${setting}`;
  return source === 'file' ? `${name}:${value.replace(/^=/, ' ')}`.replace(/:$/, '') : `${variableOf(name)}${value}`;
}

export function evaluateV2Api({ view, v2, target, settings }: UpgradeFacts): Finding[] {
  const serving = view.members.filter(({ id }) => v2.has(id));
  if (serving.length === 0 || target.minor < 6) return [];
  const entries = maximum(serving.map(({ id }) => v2.get(id)?.entries ?? 0));
  const content = serving.some(({ id }) => v2.get(id)?.entries === undefined)
    ? 'its data cannot be read without authentication'
    : entries === 0
      ? 'it shows no keys'
      : `it has ${count(entries, 'top-level entry', 'top-level entries')}`;
  // Use the real data directory, because a different directory would pass the check.
  const directories = new Set(
    serving.map(({ id }) => settings.get(id)?.settings.find(({ name }) => name === 'data-dir')?.value ?? 'DATA_DIR'),
  );
  return [
    {
      code: 'v2-api-used',
      measured: `${namesOf(serving)} ${plural(serving.length, 'serves', 'serve')} the v2 API; ${content}`,
      steps: [
        {
          title: `on each member, stop etcd and check for v2 data with etcdutl ${recommendedRelease(5)} or later`,
          commands: Array.from(directories, (directory) => command('etcdutl', 'check', 'v2store', '--data-dir', directory)),
        },
        FORGET_REQUESTS,
      ],
    },
  ];
}

export function evaluateAuth({ view, auth, target }: UpgradeFacts): Finding[] {
  const old = view.members.filter(({ status }) => (releaseOf(status?.version ?? '')?.minor ?? 5) < 5);
  if (!auth || old.length === 0 || target.minor < 5) return [];
  return [
    {
      code: 'passwords-at-risk',
      measured: `authentication is enabled, and ${namesOf(old)} ${plural(old.length, 'runs', 'run')} etcd 3.4 or older`,
      evidence: ["etcd's upgrade guide supports a rolling upgrade from this release only with authentication disabled"],
    },
  ];
}
