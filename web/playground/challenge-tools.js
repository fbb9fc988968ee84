// The actions of a challenge. They are derived from its tools, which are patterns such as
// `cut NODE -> NODE`. The engine splits each pattern into words and lists the values to offer for
// every placeholder.

// Returns the tools of a challenge. `blanks` holds the placeholders, in order.
function challengeTools({ words: patterns }) {
  const tools = patterns.map((pattern) => {
    const words = pattern.map(([text, values]) => ({ text, values }));
    const text = words.map((word) => word.text).join(" ");
    return { text, words, blanks: words.filter(({ values }) => values.length), name: toolName(words) };
  });
  const isAmbiguous = (tool) => tools.some((other) => other !== tool && other.name === tool.name);
  return tools.map((tool) => (isAmbiguous(tool) ? { ...tool, name: tool.text } : tool));
}

const isCommandTool = (words) => words[0].text === "redis-cli";

// Returns a short label, such as "Kill", "Cut one way" or "cluster forget".
function toolName(words) {
  const texts = words.map(({ text }) => text);
  if (isCommandTool(words)) {
    const command = words.slice(texts.indexOf("-p") + 2);
    const end = command.findIndex(({ values }) => values.length);
    return (end < 0 ? command : command.slice(0, end)).map(({ text }) => text).join(" ") || texts.join(" ");
  }
  const direction = texts.includes("<->") ? " both ways" : texts.includes("->") ? " one way" : "";
  return texts[0][0].toUpperCase() + texts[0].slice(1) + direction;
}

// Returns the words of a step in which the first placeholders are replaced by `values`.
const filledWords = (tool, values) => tool.words.map((word) => values[tool.blanks.indexOf(word)] ?? word.text);

// Returns true if the step has the shape of the tool. The engine checks the values.
function fitsTool(tool, step) {
  const words = step.split(" ");
  const fits = ({ text, values }, at) => values.length || text === words[at];
  return words.length === tool.words.length && tool.words.every(fits);
}

// Returns false if the tool cannot have an effect on a node in this state.
function suitsNode({ words: [{ text: verb }] }, { up, how }) {
  const isPaused = how === "paused" && !up;
  if (verb === "start") return !up && !isPaused;
  if (verb === "resume") return isPaused;
  if (verb === "kill") return up || isPaused;
  return up || ["cut", "heal", "partition", "delay"].includes(verb);
}

// Returns the node menu's entries. `choose` is called with the tool and the values known so far.
function toolMenu(tools, node, choose) {
  const entry = (tool) => {
    const first = tool.blanks[0];
    // A tool can also name its node literally, or apply to the whole cluster.
    const isNamed = tool.words.some(({ text }) => text === node.name) || !tool.blanks.length && tool.words.length === 1;
    if (first?.text !== "NODE" && !isNamed) return [];
    const values = first?.text === "NODE" ? [node.name] : [];
    const text = tool.name + (tool.blanks.length > values.length ? "…" : "");
    return [{ text, title: filledWords(tool, values).join(" "), act: () => choose(tool, values) }];
  };
  return tools.filter((tool) => suitsNode(tool, node)).flatMap(entry);
}

const BLANK_QUESTIONS = {
  "NODE": "Choose a node.",
  "{NODE.id}": "Choose the node whose ID goes here.",
  "TIME": "Choose a duration.",
  "SLOT": "Choose a slot.",
  "WORD": "Choose a word.",
};

// Returns the values for the next placeholder. A network fault cannot name the same node twice.
function offeredValues(tool, values) {
  const blank = tool.blanks[values.length];
  return blank.values.filter((value) => blank.text !== "NODE" || !values.includes(value));
}

// Shows an unfinished step, with a button for each value of its next placeholder.
function toolChooser(tool, values, choose) {
  const blank = tool.blanks[values.length];
  const preview = filledWords(tool, values).flatMap((text, at) => [
    tool.words[at] === blank ? element("mark", {}, text) : text,
    " ",
  ]);
  const isReceiver = isCommandTool(tool.words) && !values.length && blank.text === "NODE";
  const question = isReceiver ? "Choose the node that receives the command." : BLANK_QUESTIONS[blank.text];
  const choice = (value) => button(value.replace(/^\{(.*)\.id\}$/, "$1"), () => choose(tool, [...values, value]));
  return [
    element("p", { class: "challenge-draft" }, element("code", {}, ...preview)),
    paragraph(question),
    challengeGroup("challenge-choices", question, offeredValues(tool, values).map(choice)),
  ];
}

const challengeGroup = (kind, label, buttons) =>
  element("div", { "class": kind, "role": "group", "aria-label": label }, ...buttons);
