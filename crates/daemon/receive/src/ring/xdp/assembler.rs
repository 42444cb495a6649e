//! Assembles BPF instructions, with labels for jumps.

use libxdp_sys as libbpf;

/// A BPF instruction (`struct bpf_insn`).
#[repr(C)]
#[derive(Clone, Copy, Debug)]
pub(super) struct Insn {
    code: u8,
    registers: u8,
    offset: i16,
    immediate: i32,
}

const _: () = assert!(size_of::<Insn>() == size_of::<libbpf::bpf_insn>());

/// A call overwrites `R0` to `R5`. `R10` points behind the stack.
#[derive(Clone, Copy, Debug)]
pub(super) enum Register {
    R0,
    R1,
    R2,
    R3,
    R4,
    R5,
    R6,
    R7,
    R8,
    R9,
    R10,
}

/// The second operand of an instruction. A constant is extended with its sign.
#[derive(Clone, Copy, Debug)]
pub(super) enum Operand {
    Register(Register),
    Constant(i32),
}

impl From<Register> for Operand {
    fn from(register: Register) -> Self {
        Self::Register(register)
    }
}

impl From<i32> for Operand {
    fn from(constant: i32) -> Self {
        Self::Constant(constant)
    }
}

/// Operations on all 64 bits of a register.
#[derive(Clone, Copy, Debug)]
pub(super) enum Operation {
    Add = 0x07,
    Multiply = 0x27,
    Or = 0x47,
    And = 0x57,
    ShiftLeft = 0x67,
    ShiftRight = 0x77,
    Move = 0xb7,
}

/// Unsigned comparisons.
#[derive(Clone, Copy, Debug)]
pub(super) enum Test {
    Equal = 0x15,
    Greater = 0x25,
    AtLeast = 0x35,
    AnyBit = 0x45,
    NotEqual = 0x55,
}

#[derive(Clone, Copy, Debug)]
pub(super) enum Size {
    U32 = 0x00,
    U16 = 0x08,
    U8 = 0x10,
    U64 = 0x18,
}

#[derive(Clone, Copy, Debug)]
pub(super) enum Helper {
    MapLookup = 1,
    KtimeGetNs = 5,
    XdpAdjustHead = 44,
    RedirectMap = 51,
}

/// The target of jumps.
#[derive(Clone, Copy, Debug)]
pub(super) struct Label(usize);

const FROM_REGISTER: u8 = 0x08;
const LOAD: u8 = 0x61;
const STORE: u8 = 0x63;
const LOAD_CONSTANT: u8 = 0x18;
const TO_BIG_ENDIAN: u8 = 0xdc;
const JUMP: u8 = 0x05;
const CALL: u8 = 0x85;
const EXIT: u8 = 0x95;
const PSEUDO_MAP_FD: u8 = 1;
/// Where [`Assembler::look_up`] puts its key on the stack.
const KEY: i16 = -4;

#[derive(Debug, Default)]
pub(super) struct Assembler {
    code: Vec<Insn>,
    /// For each label, the instruction that follows it.
    places: Vec<usize>,
    jumps: Vec<(usize, Label)>,
}

impl Assembler {
    fn push(&mut self, code: u8, to: Register, from: u8, offset: i16, immediate: i32) {
        self.code.push(Insn {
            code,
            registers: to as u8 | from << 4,
            offset,
            immediate,
        });
    }

    fn push_with(&mut self, code: u8, to: Register, operand: Operand) {
        match operand {
            Operand::Register(from) => self.push(code | FROM_REGISTER, to, from as u8, 0, 0),
            Operand::Constant(constant) => self.push(code, to, 0, 0, constant),
        }
    }

    pub fn compute(&mut self, operation: Operation, to: Register, operand: impl Into<Operand>) {
        self.push_with(operation as u8, to, operand.into());
    }

    pub fn set(&mut self, to: Register, operand: impl Into<Operand>) {
        self.compute(Operation::Move, to, operand);
    }

    pub fn set_u64(&mut self, to: Register, value: u64) {
        self.push(LOAD_CONSTANT, to, 0, 0, (value as u32).cast_signed());
        self.push(0, Register::R0, 0, 0, ((value >> 32) as u32).cast_signed());
    }

    pub fn set_map(&mut self, to: Register, descriptor: i32) {
        self.push(LOAD_CONSTANT, to, PSEUDO_MAP_FD, 0, descriptor);
        self.push(0, Register::R0, 0, 0, 0);
    }

    pub fn load(&mut self, size: Size, to: Register, address: Register, offset: i16) {
        self.push(LOAD | size as u8, to, address as u8, offset, 0);
    }

    /// Loads a number of 16 bits that is in network byte order.
    pub fn load_big_endian(&mut self, to: Register, address: Register, offset: i16) {
        self.load(Size::U16, to, address, offset);
        self.push(TO_BIG_ENDIAN, to, 0, 0, 16);
    }

    pub fn store(&mut self, size: Size, address: Register, offset: i16, from: Register) {
        self.push(STORE | size as u8, address, from as u8, offset, 0);
    }

    /// Adds to a number of 64 bits. Overwrites `R1`.
    pub fn add_to(&mut self, address: Register, offset: i16, operand: impl Into<Operand>) {
        self.load(Size::U64, Register::R1, address, offset);
        self.compute(Operation::Add, Register::R1, operand);
        self.store(Size::U64, address, offset, Register::R1);
    }

    pub fn call(&mut self, helper: Helper) {
        self.push(CALL, Register::R0, 0, 0, helper as i32);
    }

    /// Puts the address of an entry of an array into `R0`, or jumps if there is none.
    pub fn look_up(&mut self, map: i32, index: Register, absent: Label) {
        self.store(Size::U32, Register::R10, KEY, index);
        self.set(Register::R2, Register::R10);
        self.compute(Operation::Add, Register::R2, i32::from(KEY));
        self.set_map(Register::R1, map);
        self.call(Helper::MapLookup);
        self.jump_if(Register::R0, Test::Equal, 0, absent);
    }

    /// Jumps unless so many bytes lie between two addresses in the packet. Overwrites `R1`.
    pub fn require_bytes(&mut self, start: Register, bytes: i16, end: Register, too_short: Label) {
        self.set(Register::R1, start);
        self.compute(Operation::Add, Register::R1, i32::from(bytes));
        self.jump_if(Register::R1, Test::Greater, end, too_short);
    }

    pub fn exit_with(&mut self, result: impl Into<Operand>) {
        self.set(Register::R0, result);
        self.push(EXIT, Register::R0, 0, 0, 0);
    }

    /// New labels, each of which must be [placed](Self::place).
    pub fn labels<const COUNT: usize>(&mut self) -> [Label; COUNT] {
        std::array::from_fn(|_| {
            self.places.push(0);
            Label(self.places.len() - 1)
        })
    }

    pub fn place(&mut self, Label(number): Label) {
        self.places[number] = self.code.len();
    }

    pub fn jump(&mut self, target: Label) {
        self.jumps.push((self.code.len(), target));
        self.push(JUMP, Register::R0, 0, 0, 0);
    }

    pub fn jump_if(&mut self, left: Register, test: Test, right: impl Into<Operand>, target: Label) {
        self.jumps.push((self.code.len(), target));
        self.push_with(test as u8, left, right.into());
    }

    pub fn finish(mut self) -> Vec<Insn> {
        for (at, Label(number)) in self.jumps {
            self.code[at].offset = (self.places[number] - at - 1) as i16;
        }
        self.code
    }
}
