// The operations that change the cluster's membership and slots. Each is a list of real commands.

const SLOTS = 16384;
const FIRST_PORT = 7000;
/** The value of `--cluster-from` that stands for every other master. */
const ALL = "all";
const AS_MASTER = "";

/**
 * @typedef {object} ClusterNode
 * @property {string} name
 * @property {string} address
 * @property {boolean} up
 * @property {"member" | "joining" | "leaving" | "outside"} membership
 * @property {string | null} master
 * @property {number} slots
 *
 * @typedef {{ nodes: ClusterNode[], cliOptions: string }} Cluster
 * @typedef {Record<string, string>} Values The user's choices, by the name of the field.
 * @typedef {{ name: string, label: string, value: string } & ({ choices: [value: string, text: string][] } | { max: number })} Field
 * @typedef {{ fields: Field[], commands: string[], remark?: string }} Form
 *
 * @typedef {object} Operation
 * @property {string} title
 * @property {(cluster: Cluster, values: Values) => Form | string} form Returns a text if the operation is impossible now.
 */

/** @param {ClusterNode} node */
const isRunningMember = ({ up, membership }) => up && membership === "member";

/** @param {Cluster} cluster */
const runningMasters = ({ nodes }) => nodes.filter((node) => isRunningMember(node) && node.master === null);

/** @param {ClusterNode[]} nodes */
const slotsOf = (nodes) => nodes.reduce((sum, { slots }) => sum + slots, 0);

/** @param {ClusterNode[]} nodes */
const byFewestSlots = (nodes) => nodes.toSorted((a, b) => a.slots - b.slots);

/**
 * @param {ClusterNode} node
 * @returns {[string, string]}
 */
function choiceOf({ name, master, slots }) {
  return [name, master === null ? `${name} (${slots} ${slots === 1 ? "slot" : "slots"})` : `${name} (replica of ${master})`];
}

/**
 * Returns the node of that name, or else the first one.
 * @param {ClusterNode[]} nodes
 * @param {string | undefined} name
 */
const chosenNode = (nodes, name) => nodes.find((node) => node.name === name) ?? nodes[0];

/**
 * The engine replaces this placeholder when the command runs, so the scenario also works with another seed.
 * @param {ClusterNode} node
 */
const idOf = ({ name }) => `{${name}.id}`;

/**
 * @param {Cluster} cluster
 * @param {string} words
 */
const manager = ({ cliOptions }, words) => `redis-cli ${cliOptions}--cluster ${words}`;

/**
 * @param {Cluster} cluster
 * @param {{ from: string, to: ClusterNode, count: number }} move `from` is an ID or `ALL`.
 */
function reshard(cluster, { from, to, count }) {
  const options = `--cluster-from ${from} --cluster-to ${idOf(to)} --cluster-slots ${count} --cluster-yes`;
  return manager(cluster, `reshard ${to.address} ${options}`);
}

/**
 * Explains why a node is missing from the choices.
 * @param {Cluster} cluster
 */
function joiningRemark({ nodes }) {
  const joining = nodes.find(({ membership }) => membership === "joining");
  return joining && `${joining.name} is still joining. Let a few seconds pass before you use it.`;
}

/**
 * Returns a server that the engine declares when it is started.
 * @param {Cluster} cluster
 * @returns {ClusterNode}
 */
function newServer({ nodes }) {
  const ports = nodes.map(({ address }) => Number(address.split(":").at(-1)));
  const port = Math.max(FIRST_PORT - 1, ...ports) + 1;
  return { name: String(port), address: `127.0.0.1:${port}`, up: false, membership: "outside", master: null, slots: 0 };
}

/** @param {Cluster} cluster */
export const hasCluster = ({ nodes }) => nodes.some(({ membership }) => membership !== "outside");

const NO_MEMBER = "No member of the cluster is running.";

/** @type {Operation} */
export const CREATE = {
  title: "Create the cluster",
  form(cluster) {
    const servers = cluster.nodes.filter(({ up, membership }) => up && membership === "outside");
    if (servers.length < 3) return "A cluster needs three running servers.";
    const addresses = servers.map(({ address }) => address).join(" ");
    return { fields: [], commands: [manager(cluster, `create ${addresses} --cluster-yes`)] };
  },
};

/** @type {Operation} */
export const ADD = {
  title: "Add a node",
  form(cluster, values) {
    const contact = cluster.nodes.find(isRunningMember);
    if (!contact) return joiningRemark(cluster) ?? NO_MEMBER;

    const servers = cluster.nodes.filter(({ membership }) => membership === "outside");
    if (!servers.length) servers.push(newServer(cluster));
    const server = chosenNode(servers, values.node);
    const masters = runningMasters(cluster);
    const master = masters.find(({ name }) => name === values.master);

    const commands = server.up ? [] : [`redis-server ${server.name}/redis.conf`];
    const role = master ? ` --cluster-slave --cluster-master-id ${idOf(master)}` : "";
    commands.push(manager(cluster, `add-node ${server.address} ${contact.address}${role}`));

    /** @type {[string, string][]} */
    const roles = masters.map(({ name }) => [name, `replica of ${name}`]);
    return {
      fields: [
        { name: "node", label: "Server", value: server.name, choices: servers.map(({ name }) => [name, name]) },
        { name: "master", label: "Role", value: master?.name ?? AS_MASTER, choices: [[AS_MASTER, "master"], ...roles] },
      ],
      commands,
      remark: master ? undefined : "A new master has no slots until you move some to it.",
    };
  },
};

/** @type {Operation} */
export const MOVE = {
  title: "Move slots",
  form(cluster, values) {
    const masters = runningMasters(cluster);
    const owners = masters.filter(({ slots }) => slots > 0);
    // A master cannot receive slots if it has all of them.
    const targets = masters.filter((master) => owners.some((owner) => owner !== master));
    if (!targets.length) return joiningRemark(cluster) ?? "Slots can only move between two running masters.";

    const to = chosenNode(byFewestSlots(targets), values.to);
    const sources = owners.filter((owner) => owner !== to);
    const from = sources.find(({ name }) => name === values.from);
    const max = from?.slots ?? slotsOf(sources);
    const shortfall = Math.floor(SLOTS / masters.length) - to.slots;
    const count = values.count ?? String(Math.min(max, shortfall > 1 ? shortfall : 1000));
    return {
      fields: [
        { name: "to", label: "To", value: to.name, choices: targets.map(choiceOf) },
        { name: "from", label: "From", value: from?.name ?? ALL, choices: [[ALL, "all other masters"], ...sources.map(choiceOf)] },
        { name: "count", label: "Slots", value: count, max },
      ],
      commands: [reshard(cluster, { from: from ? idOf(from) : ALL, to, count: Number(count) })],
      remark: joiningRemark(cluster),
    };
  },
};

/** @type {Operation} */
export const REMOVE = {
  title: "Remove a node",
  form(cluster, values) {
    const members = cluster.nodes.filter(isRunningMember);
    if (members.length < 2) return joiningRemark(cluster) ?? "This needs two running members of the cluster.";

    const node = chosenNode(members.toReversed(), values.node);
    const others = members.filter((other) => other !== node);
    /** @type {Field[]} */
    const fields = [{ name: "node", label: "Node", value: node.name, choices: members.map(choiceOf) }];
    const removal = manager(cluster, `del-node ${others[0].address} ${idOf(node)}`);
    const heirs = others.filter(({ master }) => master === null);
    if (!node.slots || !heirs.length) return { fields, commands: [removal], remark: joiningRemark(cluster) };

    const to = chosenNode(byFewestSlots(heirs), values.to);
    fields.push({ name: "to", label: "Slots go to", value: to.name, choices: heirs.map(choiceOf) });
    return {
      fields,
      commands: [reshard(cluster, { from: idOf(node), to, count: node.slots }), removal],
      remark: "redis-cli only removes a node that has no slots.",
    };
  },
};

/**
 * Returns the operations in a node's menu by their labels, each with its preset choices.
 * @param {ClusterNode} node
 * @param {Cluster} cluster
 */
export function operationsFor(node, cluster) {
  const { name } = node;
  /** @type {Map<string, [Operation, Values]>} */
  const offered = new Map();
  if (node.membership === "outside") {
    return hasCluster(cluster) ? offered.set("Add it", [ADD, { node: name }]) : offered.set("Create", [CREATE, {}]);
  }
  if (!isRunningMember(node)) return offered;

  if (node.master === null) {
    offered.set("Add a replica", [ADD, { master: name }]);
    offered.set("Give it slots", [MOVE, { to: name }]);
  }
  return offered.set("Remove it", [REMOVE, { node: name }]);
}
