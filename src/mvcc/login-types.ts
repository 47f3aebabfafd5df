/** Who may log in to etcd, and with which permissions. It is plain JSON without secrets, so that two copies can be compared anywhere. */

export interface User {
  readonly name: string;
  readonly roles: readonly string[];
  /** A digest of the bcrypt hash, which is useless without the salt in that hash. Undefined if the copy does not show it. */
  readonly password: string | undefined;
}

export interface Permission {
  /** Both ends of the key range, in hex. */
  readonly range: string;
  /** 0 is read, 1 is write, and 2 is both. */
  readonly type: number;
}

export interface Role {
  readonly name: string;
  readonly permissions: readonly Permission[];
}

export interface Logins {
  readonly isEnabled: boolean;
  /** etcd raises it with each change but `auth enable`. A running etcd 3.4 does not report it. */
  readonly revision: number | undefined;
  readonly users: readonly User[];
  readonly roles: readonly Role[];
}

/** Those of a data directory, after its raft log. */
export interface DiskLogins {
  readonly name: string;
  readonly logins: Logins;
  /** Undefined without a raft log. */
  readonly clusterId: string | undefined;
  /** The end of its raft log. */
  readonly raftIndex: number;
}
