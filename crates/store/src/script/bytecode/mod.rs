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
const WRAPPED_FUNCTIONS: [&str; 24] = [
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

    /// Converts a tail call to one of the [`WRAPPED_FUNCTIONS`] functions into an ordinary call. The compiler
    /// always follows a tail call with a RETURN instruction that returns all results.
    fn without_wrapper_tail_call(self, holds_wrapper: &[bool; 256]) -> LuaInstruction {
        if self.op() == op::TAILCALL && holds_wrapper[self.a() as usize] {
            LuaInstruction::new(op::CALL, self.a(), self.b(), 0)
        } else {
            self
        }
    }
}

/// A compiled function.
#[derive(Default)]
struct LuaPrototype<'a> {
    source: &'a [u8],
    first_line: usize,
    last_line: usize,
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
    locals: Vec<LuaLocal<'a>>,
    upvalue_names: Vec<&'a [u8]>,
}

/// A local variable, and the instructions for which it is in scope.
struct LuaLocal<'a> {
    name: &'a [u8],
    start_pc: usize,
    end_pc: usize,
}

/// The code of a function with the metering calls inserted.
#[derive(Default)]
struct MeteredCode {
    code: Vec<LuaInstruction>,
    lines: Vec<usize>,
    /// The new position of each original instruction, and of the end of the code. If metering calls
    /// were inserted before an instruction, this is the position of the first call.
    new_pcs: Vec<usize>,
    jumps: Vec<MovedJump>,
}

struct MovedJump {
    old_pc: usize,
    new_pc: usize,
}

impl MeteredCode {
    /// Points each jump at the new position of its target. Returns `None` if that is out of reach.
    fn retarget_jumps(&mut self) -> Option<()> {
        for &MovedJump { old_pc, new_pc } in &self.jumps {
            // Offsets are relative to the instruction after the jump.
            let jump = self.code[new_pc];
            let old_target = old_pc as i64 + 1 + i64::from(jump.bx()) - JUMP_BIAS;
            let new_target = *self.new_pcs.get(usize::try_from(old_target).ok()?)?;

            let offset = new_target as i64 - (new_pc as i64 + 1);
            if offset.abs() > JUMP_BIAS {
                return None;
            }
            self.code[new_pc] = jump.with_bx((offset + JUMP_BIAS) as u32);
        }
        Some(())
    }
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
    /// RETURN encodes the number of results plus one.
    const ONE_RESULT: u32 = 2;

    let (header, body) = chunk.split_at_checked(HEADER_BYTES)?;
    let mut main = ChunkReader(body).prototype()?;

    // Each meter makes every closure larger, so the last one is omitted unless it is needed.
    let has_empty_loop = main.has_empty_loop();
    let last_meter = if has_empty_loop { OperandMeter::EmptyLoop } else { OperandMeter::Vararg };
    let meter_count = last_meter as u32 + 1;
    main.instrument(meter_count)?;

    // The outer function receives the meters in its first registers. It creates the closure of
    // `main` in the next register, captures each meter with a MOVE, and returns the closure.
    let closure_register = meter_count;
    let mut code = vec![LuaInstruction::new(op::CLOSURE, closure_register, 0, 0)];
    code.extend((0..meter_count).map(|meter| LuaInstruction::new(op::MOVE, 0, meter, 0)));
    code.push(LuaInstruction::new(op::RETURN, closure_register, ONE_RESULT, 0));
    let outer = LuaPrototype {
        parameters: meter_count as u8,
        registers: meter_count as u8 + 1,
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

    /// Adds metering calls to this function and those nested in it. Returns `None` if the result
    /// would exceed one of Lua's limits.
    fn instrument(&mut self, meter_count: u32) -> Option<()> {
        let mut metered = self.metered_code(meter_count)?;
        metered.retarget_jumps()?;
        for local in &mut self.locals {
            local.start_pc = *metered.new_pcs.get(local.start_pc)?;
            local.end_pc = *metered.new_pcs.get(local.end_pc)?;
        }
        self.code = metered.code;
        self.lines = metered.lines;

        // The calls need scratch registers, and an unnamed upvalue for each meter.
        self.registers = self.registers.checked_add(EXTRA_REGISTERS)?;
        if self.registers > REGISTERS_MAX {
            return None;
        }
        for _ in 0..meter_count {
            self.upvalues += 1;
            self.upvalue_names.push(b"?\0");
        }

        for child in &mut self.children {
            child.instrument(meter_count)?;
        }
        Some(())
    }

    /// Copies the code, inserting metering calls. Jumps still have their original offsets. The
    /// result's `new_pcs` maps each old position, including the end of the code, to its new one.
    fn metered_code(&self, meter_count: u32) -> Option<MeteredCode> {
        let mut out = MeteredCode::default();
        // For each register, whether it holds a library function that the sandbox wraps. Tail calls
        // to those become ordinary calls.
        let mut holds_wrapper = [false; 256];

        let mut pc = 0;
        while let Some(&instruction) = self.code.get(pc) {
            out.new_pcs.push(out.code.len());
            self.call_meters(instruction, &mut out.code);

            if matches!(instruction.op(), op::JMP | op::FORLOOP | op::FORPREP) {
                out.jumps.push(MovedJump { old_pc: pc, new_pc: out.code.len() });
            }
            self.track_wrappers(instruction, &mut holds_wrapper);
            out.code.push(instruction.without_wrapper_tail_call(&holds_wrapper));

            // Words that hold the instruction's data are copied without being interpreted.
            let next_pc = pc + 1 + self.operand_word_count(instruction)?;
            for &word in self.code.get(pc + 1..next_pc)? {
                out.new_pcs.push(out.code.len());
                out.code.push(word);
            }

            // A nested function captures the meters after its own upvalues.
            if instruction.op() == op::CLOSURE {
                out.code.extend((0..meter_count).map(|meter| self.load_meter(0, meter)));
            }

            // All of the emitted code belongs to the source line of the original instruction.
            out.lines.resize(out.code.len(), *self.lines.get(pc)?);
            pc = next_pc;
        }

        out.new_pcs.push(out.code.len());
        Some(out)
    }

    /// Returns the number of words after `instruction` that are its operands.
    fn operand_word_count(&self, instruction: LuaInstruction) -> Option<usize> {
        match instruction.op() {
            op::SETLIST if instruction.c() == 0 => Some(1),
            op::CLOSURE => Some(self.children.get(instruction.bx() as usize)?.upvalues.into()),
            _ => Some(0),
        }
    }

    /// Tracks which registers were last loaded with one of the functions named in [`WRAPPED_FUNCTIONS`].
    fn track_wrappers(&self, instruction: LuaInstruction, holds_wrapper: &mut [bool; 256]) {
        let loads_wrapper = match instruction.op() {
            op::GETGLOBAL => self.is_wrapper_name(instruction.bx()),
            op::GETTABLE | op::SELF => {
                let constant = instruction.c().checked_sub(CONSTANT_BIT);
                constant.is_some_and(|constant| self.is_wrapper_name(constant))
            }
            op::MOVE | op::GETUPVAL | op::CALL => false,
            _ => return,
        };
        holds_wrapper[instruction.a() as usize] = loads_wrapper;
    }

    /// Emits the calls that charge the script's budget before `instruction`, if its cost depends on
    /// the size of its operands or it loops forever.
    fn call_meters(&self, instruction: LuaInstruction, code: &mut Vec<LuaInstruction>) {
        let b = instruction.b();
        let c = instruction.c();
        match instruction.op() {
            op::CONCAT => {
                // CONCAT joins the registers from B to C.
                for register in b..=c {
                    self.call_meter(OperandMeter::Concat, &[register], code);
                }
            }
            // A comparison ends with the shorter string, so one with a short constant is cheap.
            op::LT | op::LE if !self.is_short_constant(b) && !self.is_short_constant(c) => {
                self.call_meter(OperandMeter::Compare, &[b, c], code);
            }
            op::JMP if instruction.jumps_to_itself() => {
                self.call_meter(OperandMeter::EmptyLoop, &[], code)
            }
            // With B = 0, VARARG copies all the values instead of a fixed number.
            op::VARARG if b == 0 => self.call_meter(OperandMeter::Vararg, &[], code),
            _ => {}
        }
    }

    /// Emits a call to `meter`. Each operand is a register or a constant.
    fn call_meter(&self, meter: OperandMeter, operands: &[u32], code: &mut Vec<LuaInstruction>) {
        /// CALL encodes the number of results plus one.
        const NO_RESULTS: u32 = 1;

        // The meter and its arguments go into the registers above the function's own.
        let base = u32::from(self.registers);
        code.push(self.load_meter(base, meter as u32));
        for (register, &operand) in (base + 1..).zip(operands) {
            let load = match operand.checked_sub(CONSTANT_BIT) {
                Some(constant) => LuaInstruction::new(op::LOADK, register, 0, 0).with_bx(constant),
                None => LuaInstruction::new(op::MOVE, register, operand, 0),
            };
            code.push(load);
        }

        // CALL expects the number of arguments plus one. Zero means that the arguments extend to
        // the top of the stack.
        let mut encoded_arg_count = operands.len() as u32 + 1;
        if matches!(meter, OperandMeter::Vararg) {
            code.push(LuaInstruction::new(op::VARARG, base + 1, 0, 0));
            encoded_arg_count = 0;
        }
        code.push(LuaInstruction::new(op::CALL, base, encoded_arg_count, NO_RESULTS));
    }

    fn load_meter(&self, register: u32, meter: u32) -> LuaInstruction {
        LuaInstruction::new(op::GETUPVAL, register, u32::from(self.upvalues) + meter, 0)
    }

    fn is_short_constant(&self, operand: u32) -> bool {
        let constant = operand.checked_sub(CONSTANT_BIT);
        let constant = constant.and_then(|index| self.constants.get(index as usize));
        constant.is_some_and(|(_, content)| content.len() <= SHORT_STRING)
    }

    fn is_wrapper_name(&self, constant: u32) -> bool {
        self.string_constant(constant).is_some_and(|name| WRAPPED_FUNCTIONS.contains(&name))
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

    fn instruction(&mut self) -> Option<LuaInstruction> {
        Some(LuaInstruction(u32::from_ne_bytes(self.array()?)))
    }

    fn local(&mut self) -> Option<LuaLocal<'a>> {
        Some(LuaLocal { name: self.string()?, start_pc: self.int()?, end_pc: self.int()? })
    }

    /// Reads a function. The fields are listed in the order of the dump format.
    fn prototype(&mut self) -> Option<LuaPrototype<'a>> {
        let source = self.string()?;
        let first_line = self.int()?;
        let last_line = self.int()?;
        let [upvalues, parameters, vararg_flags, registers] = self.array()?;

        Some(LuaPrototype {
            source,
            first_line,
            last_line,
            upvalues,
            parameters,
            vararg_flags,
            registers,
            code: self.list(Self::instruction)?,
            constants: self.list(Self::constant)?,
            children: self.list(Self::prototype)?,
            lines: self.list(Self::int)?,
            locals: self.list(Self::local)?,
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
        for item in items {
            write(self, item);
        }
    }

    fn constant(&mut self, tag: u8, content: &[u8]) {
        self.0.push(tag);
        match tag {
            STRING => self.string(content),
            _ => self.0.extend_from_slice(content),
        }
    }

    fn local(&mut self, local: &LuaLocal<'_>) {
        self.string(local.name);
        self.int(local.start_pc);
        self.int(local.end_pc);
    }

    fn prototype(&mut self, function: &LuaPrototype<'_>) {
        self.string(function.source);
        self.int(function.first_line);
        self.int(function.last_line);
        let LuaPrototype { upvalues, parameters, vararg_flags, registers, .. } = *function;
        self.0.extend([upvalues, parameters, vararg_flags, registers]);

        self.list(&function.code, |writer, word| writer.0.extend(word.0.to_ne_bytes()));
        self.list(&function.constants, |writer, &(tag, content)| writer.constant(tag, content));
        self.list(&function.children, Self::prototype);

        // Debug information.
        self.list(&function.lines, |writer, line| writer.int(*line));
        self.list(&function.locals, Self::local);
        self.list(&function.upvalue_names, |writer, name| writer.string(name));
    }
}
