/** The commands of each tool and how to obtain them, keyed by name. */
export const PROGRAMS: Record<string, object>;
/** The tool names, in the order in which setup builds them. */
export const MODES: Record<'core' | 'test' | 'nodes', readonly string[]>;
