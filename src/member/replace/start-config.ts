/** The settings with which etcd joins a cluster. */
import { isSameList } from '../../platform/service/settings-text.ts';
import { configFileOf, type UsedSettings, settingOf } from '../../platform/settings.ts';
import type { JoinSettings } from '../join.ts';

/** An undefined setting is not set, so the etcd default applies. */
export interface StartConfig {
  /** The file or unit with the settings. */
  readonly where: string;
  readonly name: string | undefined;
  readonly initialCluster: string | undefined;
  readonly initialClusterState: string | undefined;
  /** The path on this host, if it is known. */
  readonly dataDir?: string;
}

export function startConfig(where: string, used: Pick<UsedSettings, 'settings'> & { readonly dataDir?: string | undefined }): StartConfig {
  return {
    where: configFileOf(used.settings) ?? where,
    ...(used.dataDir === undefined ? {} : { dataDir: used.dataDir }),
    name: settingOf(used, 'name'),
    initialCluster: settingOf(used, 'initial-cluster'),
    initialClusterState: settingOf(used, 'initial-cluster-state'),
  };
}

/** Returns the reasons why etcd would not join with these settings, or would start a new cluster. Each includes the correct setting. */
export function settingsProblems(config: StartConfig, expected: Pick<JoinSettings, 'name' | 'initialCluster'>): string[] {
  const found: string[] = [];
  const { where, name, initialCluster, initialClusterState } = config;
  if (initialClusterState !== 'existing') {
    const state =
      initialClusterState === undefined
        ? 'does not set initial-cluster-state, which defaults to new'
        : `sets initial-cluster-state to ${initialClusterState}`;
    found.push(`${where} ${state}, so etcd would start a new cluster; set it to existing`);
  }
  if (initialCluster === undefined || !isSameList(initialCluster, expected.initialCluster)) {
    const given = initialCluster === undefined ? 'no initial-cluster' : `initial-cluster=${initialCluster}`;
    found.push(
      `${where} sets ${given}, but etcd joins only if it lists exactly the current members: initial-cluster=${expected.initialCluster}`,
    );
  }
  if (name !== undefined && name !== expected.name)
    found.push(`${where} names the member ${name}, but initial-cluster names it ${expected.name}`);
  return found;
}
