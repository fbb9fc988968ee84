//! Instruments Lua 5.1 bytecode to charge for instructions whose cost depends on their operands.
//!
//! Concatenation (`..`), string comparison (`<`) and vararg expansion (`...`) are single
//! instructions that can do a lot of work, and a hook cannot inspect their operands. This module
//! inserts a call to a metering function before each of them. The metering functions use extra
//! upvalues and registers, so scripts cannot see or replace them, and error messages still name the
//! script's own variables.
//!
//! A jump to itself, as in `while true do end`, is the usual way to make a server busy. It can only
//! end by exhausting the budget, so it is charged the whole budget at once.
//!
//! The input always comes from our own compiler, in the `ldump.c` format. Scripts cannot supply
//! bytecode.

mod isolation;

use std::ffi::c_int;

pub(super) use self::isolation::is_isolated;

/// The metering functions. The chunk returned by [`instrument`] takes them as arguments in this
/// order.
#[derive(Clone, Copy)]
enum OperandMeter {
    /// Meters one operand of a concatenation.
    Concat,
    /// Meters both operands of a comparison.
    Compare,
    /// Meters all the values in `...`.
    Vararg,
    /// Exhausts the budget. Only chunks with an empty infinite loop take this function, because
    /// each meter makes every closure larger.
    EmptyLoop,
}

/// The number of Lua registers needed to call a metering function with its two arguments.
const EXTRA_REGISTERS: u8 = 3;
/// Lua's `MAXSTACK`.
const REGISTERS_MAX: u8 = 250;
const HEADER_BYTES: usize = 12;
/// Marks an operand as a constant rather than a register.
const CONSTANT_BIT: u32 = 1 << 8;
/// The bias of jump offsets.
const JUMP_BIAS: i64 = (1 << 17) - 1;
/// String constants up to this length are considered cheap to compare.
const SHORT_STRING: usize = 64;

mod op {
    pub(super) const MOVE: u32 = 0;
    pub(super) const LOADK: u32 = 1;
    pub(super) const GETUPVAL: u32 = 4;
    pub(super) const GETGLOBAL: u32 = 5;
    pub(super) const GETTABLE: u32 = 6;
    pub(super) const SETGLOBAL: u32 = 7;
    pub(super) const SELF: u32 = 11;
    pub(super) const CONCAT: u32 = 21;
    pub(super) const JMP: u32 = 22;
    pub(super) const LT: u32 = 24;
    pub(super) const LE: u32 = 25;
    pub(super) const CALL: u32 = 28;
    pub(super) const TAILCALL: u32 = 29;
    pub(super) const RETURN: u32 = 30;
    pub(super) const FORLOOP: u32 = 31;
    pub(super) const FORPREP: u32 = 32;
    pub(super) const SETLIST: u32 = 34;
    pub(super) const CLOSURE: u32 = 36;
    pub(super) const VARARG: u32 = 37;
}

/// Library functions that are implemented in C on a real server, but have Lua wrappers in the
/// simulator. A tail call to a Lua function drops the caller's stack frame, so errors would lose
/// their line number. To prevent this, tail calls to these functions are converted to ordinary
/// calls.
const WRAPPED: [&str; 24] = [
    "byte",
    "concat",
    "create",
    "dump",
    "find",
    "foreach",
    "foreachi",
    "format",
    "gfind",
    "gmatch",
    "gsub",
    "insert",
    "loadstring",
    "lower",
    "match",
    "maxn",
    "remove",
    "reverse",
    "sort",
    "sub",
    "tonumber",
    "unpack",
    "upper",
    "wrap",
];

#[derive(Clone, Copy)]
struct LuaInstruction(u32);

impl LuaInstruction {
    fn new(op: u32, a: u32, b: u32, c: u32) -> LuaInstruction {
        LuaInstruction(op | a << 6 | c << 14 | b << 23)
    }

    fn with_bx(self, bx: u32) -> LuaInstruction {
        LuaInstruction(self.0 & 0x3FFF | bx << 14)
    }

    fn op(self) -> u32 {
        self.0 & 0x3F
    }

    fn a(self) -> u32 {
        self.0 >> 6 & 0xFF
    }

    fn b(self) -> u32 {
        self.0 >> 23
    }

    fn c(self) -> u32 {
        self.0 >> 14 & 0x1FF
    }

    fn jumps_to_itself(self) -> bool {
        self.op() == op::JMP && i64::from(self.bx()) == JUMP_BIAS - 1
    }

    fn bx(self) -> u32 {
        self.0 >> 14
    }
}

/// A compiled function.
#[derive(Default)]
struct LuaPrototype<'a> {
    source: &'a [u8],
    /// The first and last source line of the function.
    span: [usize; 2],
    upvalues: u8,
    parameters: u8,
    vararg_flags: u8,
    registers: u8,
    code: Vec<LuaInstruction>,
    /// The type tag and the content of each constant.
    constants: Vec<(u8, &'a [u8])>,
    children: Vec<LuaPrototype<'a>>,
    /// The source line of each instruction.
    lines: Vec<usize>,
    /// The local variables, as `(name, start pc, end pc)`.
    locals: Vec<(&'a [u8], usize, usize)>,
    upvalue_names: Vec<&'a [u8]>,
}

const BOOLEAN: u8 = 1;
const NUMBER: u8 = 3;
const STRING: u8 = 4;

/// The result of [`instrument`].
pub(super) struct InstrumentedChunk {
    pub(super) bytes: Vec<u8>,
    /// True if the chunk takes the meter for empty loops.
    pub(super) has_empty_loop: bool,
}

/// Instruments the main function of `chunk`. The result is a new chunk that takes the metering
/// functions as arguments and returns the instrumented function. Returns `None` if a function would
/// exceed Lua's limits on registers or jump distances.
pub(super) fn instrument(chunk: &[u8]) -> Option<InstrumentedChunk> {
    let (header, body) = chunk.split_at_checked(HEADER_BYTES)?;
    let mut main = ChunkReader(body).prototype()?;
    let has_empty_loop = main.has_empty_loop();
    let last_meter = if has_empty_loop { OperandMeter::EmptyLoop } else { OperandMeter::Vararg };
    let meters = last_meter as u32 + 1;
    main.instrument(meters)?;

    let mut code = vec![LuaInstruction::new(op::CLOSURE, meters, 0, 0)];
    code.extend((0..meters).map(|meter| LuaInstruction::new(op::MOVE, 0, meter, 0)));
    code.push(LuaInstruction::new(op::RETURN, meters, 2, 0));
    let outer = LuaPrototype {
        parameters: meters as u8,
        registers: meters as u8 + 1,
        code,
        children: vec![main],
        ..LuaPrototype::default()
    };
    let mut writer = ChunkWriter(header.to_vec());
    writer.prototype(&outer);
    Some(InstrumentedChunk { bytes: writer.0, has_empty_loop })
}

impl LuaPrototype<'_> {
    fn has_empty_loop(&self) -> bool {
        self.code.iter().any(|instruction| instruction.jumps_to_itself())
            || self.children.iter().any(LuaPrototype::has_empty_loop)
    }

    fn instrument(&mut self, meters: u32) -> Option<()> {
        let (mut code, mut lines) = (Vec::new(), Vec::new());
        // The new position of each original instruction. If metering calls were inserted before the
        // instruction, this is the position of the first call.
        let mut moved = Vec::new();
        let mut jumps = Vec::new();
        // Tracks which registers were last loaded with one of the functions named in `WRAPPED`.
        let mut is_wrapped = [false; 256];
        while let Some(&instruction) = self.code.get(moved.len()) {
            let at = moved.len();
            moved.push(code.len());
            self.call_meters(instruction, &mut code);
            code.push(instruction);
            let last = code.len() - 1;
            let (a, mut data_words) = (instruction.a(), 0);
            match instruction.op() {
                op::JMP | op::FORLOOP | op::FORPREP => jumps.push((at, last)),
                op::SETLIST if instruction.c() == 0 => data_words = 1,
                op::CLOSURE => {
                    data_words = self.children.get(instruction.bx() as usize)?.upvalues.into();
                }
                op::GETGLOBAL => is_wrapped[a as usize] = self.names_wrapper(instruction.bx()),
                op::GETTABLE | op::SELF => {
                    let constant = instruction.c().checked_sub(CONSTANT_BIT);
                    is_wrapped[a as usize] = constant.is_some_and(|it| self.names_wrapper(it));
                }
                op::MOVE | op::GETUPVAL | op::CALL => is_wrapped[a as usize] = false,
                // The compiler always follows a tail call with a RETURN instruction that returns
                // all results.
                op::TAILCALL if is_wrapped[a as usize] => {
                    code[last] = LuaInstruction::new(op::CALL, a, instruction.b(), 0);
                }
                _ => {}
            }
            for &word in self.code.get(at + 1..at + 1 + data_words)? {
                moved.push(code.len());
                code.push(word);
            }
            if instruction.op() == op::CLOSURE {
                code.extend((0..meters).map(|meter| self.load_meter(0, meter)));
            }
            lines.resize(code.len(), *self.lines.get(at)?);
        }
        moved.push(code.len());
        for (old, new) in jumps {
            let target = old as i64 + 1 + i64::from(self.code[old].bx()) - JUMP_BIAS;
            let offset = *moved.get(usize::try_from(target).ok()?)? as i64 - (new as i64 + 1);
            let biased = (offset.abs() <= JUMP_BIAS).then_some(offset + JUMP_BIAS)?;
            code[new] = code[new].with_bx(biased as u32);
        }
        for (_, start, end) in &mut self.locals {
            (*start, *end) = (*moved.get(*start)?, *moved.get(*end)?);
        }
        (self.code, self.lines) = (code, lines);
        self.registers = self.registers.checked_add(EXTRA_REGISTERS)?;
        self.upvalues += meters as u8;
        self.upvalue_names.extend((0..meters).map(|_| &b"?\0"[..]));
        (self.registers <= REGISTERS_MAX).then_some(())?;
        self.children.iter_mut().try_for_each(|child| child.instrument(meters))
    }

    /// Emits any metering calls needed before `instruction`.
    fn call_meters(&self, instruction: LuaInstruction, code: &mut Vec<LuaInstruction>) {
        let base = u32::from(self.registers);
        let mut call = |meter: OperandMeter, operands: &[u32]| {
            code.push(self.load_meter(base, meter as u32));
            for (register, &operand) in (base + 1..).zip(operands) {
                code.push(match operand.checked_sub(CONSTANT_BIT) {
                    Some(constant) => {
                        LuaInstruction::new(op::LOADK, register, 0, 0).with_bx(constant)
                    }
                    None => LuaInstruction::new(op::MOVE, register, operand, 0),
                });
            }
            // CALL expects the number of arguments plus one. Zero means that the arguments extend
            // to the top of the stack.
            let mut count = operands.len() as u32 + 1;
            if matches!(meter, OperandMeter::Vararg) {
                code.push(LuaInstruction::new(op::VARARG, base + 1, 0, 0));
                count = 0;
            }
            code.push(LuaInstruction::new(op::CALL, base, count, 1));
        };
        let (b, c) = (instruction.b(), instruction.c());
        match instruction.op() {
            op::CONCAT => (b..=c).for_each(|operand| call(OperandMeter::Concat, &[operand])),
            op::LT | op::LE if !self.is_short_constant(b) && !self.is_short_constant(c) => {
                call(OperandMeter::Compare, &[b, c]);
            }
            op::JMP if instruction.jumps_to_itself() => call(OperandMeter::EmptyLoop, &[]),
            op::VARARG if b == 0 => call(OperandMeter::Vararg, &[]),
            _ => {}
        }
    }

    fn load_meter(&self, register: u32, meter: u32) -> LuaInstruction {
        LuaInstruction::new(op::GETUPVAL, register, u32::from(self.upvalues) + meter, 0)
    }

    fn is_short_constant(&self, operand: u32) -> bool {
        let constant = operand.checked_sub(CONSTANT_BIT);
        let constant = constant.and_then(|index| self.constants.get(index as usize));
        constant.is_some_and(|(_, content)| content.len() <= SHORT_STRING)
    }

    fn names_wrapper(&self, constant: u32) -> bool {
        self.string_constant(constant).is_some_and(|name| WRAPPED.contains(&name))
    }

    fn string_constant(&self, index: u32) -> Option<&str> {
        match self.constants.get(index as usize)? {
            (STRING, [text @ .., 0]) if text.len() <= SHORT_STRING => str::from_utf8(text).ok(),
            _ => None,
        }
    }
}

struct ChunkReader<'a>(&'a [u8]);

impl<'a> ChunkReader<'a> {
    fn take(&mut self, count: usize) -> Option<&'a [u8]> {
        self.0.split_off(..count)
    }

    fn array<const N: usize>(&mut self) -> Option<[u8; N]> {
        self.take(N)?.try_into().ok()
    }

    fn int(&mut self) -> Option<usize> {
        c_int::from_ne_bytes(self.array()?).try_into().ok()
    }

    /// Reads a string, including its terminating zero.
    fn string(&mut self) -> Option<&'a [u8]> {
        let length = usize::from_ne_bytes(self.array()?);
        self.take(length)
    }

    fn list<T>(&mut self, item: impl Fn(&mut Self) -> Option<T>) -> Option<Vec<T>> {
        (0..self.int()?).map(|_| item(self)).collect()
    }

    fn constant(&mut self) -> Option<(u8, &'a [u8])> {
        let [tag] = self.array()?;
        let content = match tag {
            BOOLEAN => self.take(1)?,
            NUMBER => self.take(size_of::<f64>())?,
            STRING => self.string()?,
            _ => &[],
        };
        Some((tag, content))
    }

    fn prototype(&mut self) -> Option<LuaPrototype<'a>> {
        let (source, span) = (self.string()?, [self.int()?, self.int()?]);
        let [upvalues, parameters, vararg_flags, registers] = self.array()?;
        Some(LuaPrototype {
            source,
            span,
            upvalues,
            parameters,
            vararg_flags,
            registers,
            code: self.list(|reader| Some(LuaInstruction(u32::from_ne_bytes(reader.array()?))))?,
            constants: self.list(Self::constant)?,
            children: self.list(Self::prototype)?,
            lines: self.list(Self::int)?,
            locals: self.list(|reader| Some((reader.string()?, reader.int()?, reader.int()?)))?,
            upvalue_names: self.list(Self::string)?,
        })
    }
}

struct ChunkWriter(Vec<u8>);

impl ChunkWriter {
    fn int(&mut self, number: usize) {
        self.0.extend((number as c_int).to_ne_bytes());
    }

    fn string(&mut self, text: &[u8]) {
        self.0.extend(text.len().to_ne_bytes());
        self.0.extend_from_slice(text);
    }

    fn list<T>(&mut self, items: &[T], write: impl Fn(&mut Self, &T)) {
        self.int(items.len());
        items.iter().for_each(|item| write(self, item));
    }

    fn prototype(&mut self, function: &LuaPrototype<'_>) {
        self.string(function.source);
        function.span.into_iter().for_each(|line| self.int(line));
        let LuaPrototype { upvalues, parameters, vararg_flags, registers, .. } = *function;
        self.0.extend([upvalues, parameters, vararg_flags, registers]);
        self.list(&function.code, |writer, word| writer.0.extend(word.0.to_ne_bytes()));
        self.list(&function.constants, |writer, &(tag, content)| {
            writer.0.push(tag);
            match tag {
                STRING => writer.string(content),
                _ => writer.0.extend_from_slice(content),
            }
        });
        self.list(&function.children, Self::prototype);
        self.list(&function.lines, |writer, line| writer.int(*line));
        self.list(&function.locals, |writer, &(name, start, end)| {
            writer.string(name);
            writer.int(start);
            writer.int(end);
        });
        self.list(&function.upvalue_names, |writer, name| writer.string(name));
    }
}
