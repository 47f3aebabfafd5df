/** The configuration file that applies if no flag or environment variable names one. */
export const DEFAULT_FILE = '/etc/etcd-warden/config.yaml';
