/** The configuration file that applies if no flag or environment variable names one. */
export const DEFAULT_FILE = '/etc/etcd-warden/config.yaml';

/** A restore plan sets these variables for its other hosts: its configuration file, and the stores that `--from` selected in it. */
export const PREFER_CONFIG = 'ETCD_WARDEN_PREFER_CONFIG';
export const PREFER_STORES = 'ETCD_WARDEN_PREFER_STORES';
