namespace Redis.Server.Engine.Scripting.Lua;

/// <summary>
/// Estimates what the instruction that Lua is about to run costs beyond an ordinary one, in ordinary instructions. One
/// instruction can compare megabytes, follow 2,000 metatables, or pass a million values. What it allocates is charged
/// by <see cref="WorkMeter"/>.
/// </summary>
/// <remarks>
/// The estimate reads only the instruction's operands, so it is the same on every node. The opcodes and the placement
/// of keys are those of lopcodes.h and ltable.c of Lua 5.4.
/// </remarks>
internal sealed unsafe class InstructionCost(LuaInternals internals, Func<LuaSlot, bool> isOwnString)
{
    private const int MaxChain = 2000; // MAXTAGLOOP

    // An instruction has the opcode (7 bits), the operand A (8), the flag k (1), and the operands B and C (8 each).
    private const int OpcodeMask = 127;
    private const int ConstantOperandFlag = 1 << 15;

    // These three are the amounts that count as one instruction.
    private const int ComparedBytes = 64;
    private const int HashedBytes = 6;
    private const int ScannedSlots = 6;

    private const int MetatableCost = 4;
    private const int IterationCost = 4;

    // A lookup in a table with more nodes usually misses the processor's caches.
    private const int CachedNodes = 1 << 17;
    private const int CacheMiss = 8;

    // The estimate in progress. The private methods retrace Lua's steps and add their cost here, so some are called for
    // that alone. None of them changes a table.
    private long _cost;

    private enum Operation
    {
        GetUpvalueField = 11,
        Get = 12,
        GetItem = 13,
        GetField = 14,
        SetUpvalueField = 15,
        Set = 16,
        SetItem = 17,
        SetField = 18,
        GetMethod = 20,
        Equal = 57,
        Less = 58,
        LessOrEqual = 59,
        EqualConstant = 60,
        Call = 68,
        TailCall = 69,
        BeginIteration = 75,
        Iterate = 76,
    }

    /// <summary>Call only from the count hook.</summary>
    public long OfNext(LuaStack* thread)
    {
        LuaSlot* registers = thread->Call->Function + 1;
        LuaClosure* closure = (LuaClosure*)thread->Call->Function->Bits;
        LuaSlot* constants = closure->Prototype->Constants;
        uint code = thread->Call->NextInstruction[-1]; // Lua advances the pointer before it calls the hook
        int a = (byte)(code >> 7), b = (byte)(code >> 16), c = (byte)(code >> 24);

        // Values above the registers come from '...' or a call, and are about to be copied again.
        _cost = Math.Max(thread->Free - registers - closure->Prototype->Registers, 0) / 2;
        switch ((Operation)(code & OpcodeMask))
        {
            case Operation.GetUpvalueField:
                Access(LuaClosure.Upvalue(closure, b), constants[c], isWrite: false);
                break;
            case Operation.Get or Operation.GetMethod when (code & ConstantOperandFlag) == 0:
                Access(registers[b], registers[c], isWrite: false);
                break;
            case Operation.GetItem:
                Access(registers[b], new LuaSlot(LuaSlot.IntegerTag, c), isWrite: false);
                break;
            case Operation.GetField or Operation.GetMethod:
                Access(registers[b], constants[c], isWrite: false);
                break;
            case Operation.SetUpvalueField:
                Access(LuaClosure.Upvalue(closure, a), constants[b], isWrite: true);
                break;
            case Operation.Set:
                Access(registers[a], registers[b], isWrite: true);
                break;
            case Operation.SetItem:
                Access(registers[a], new LuaSlot(LuaSlot.IntegerTag, b), isWrite: true);
                break;
            case Operation.SetField:
                Access(registers[a], constants[b], isWrite: true);
                break;
            case Operation.Equal:
                AreEqual(registers[a], registers[b]);
                break;
            case Operation.EqualConstant:
                AreEqual(registers[a], constants[b]);
                break;
            case Operation.Less or Operation.LessOrEqual:
                Order(registers[a], registers[b]);
                break;
            case Operation.Call or Operation.TailCall:
                Call(registers + a, arguments: b - 1); // B counts the function too
                break;
            case Operation.BeginIteration or Operation.Iterate:
                _cost += IterationCost;
                Call(registers + a, arguments: 2);
                break;
        }

        return _cost;
    }

    /// <summary>The cost of finding a key among those that collide with it.</summary>
    public long OfLookup(LuaTable* table, LuaSlot key)
    {
        _cost = 0;
        Find(table, key);
        return _cost;
    }

    /// <summary>Returns the __call metamethod of a value, or nil.</summary>
    public LuaSlot CallHandlerOf(LuaSlot value) => Metamethod(value, internals.CallName);

    private LuaSlot Metamethod(LuaSlot value, LuaSlot name)
    {
        if (value.Type != LuaType.Table || value.Table->Metatable == null)
            return default;
        LuaSlot* found = Find(value.Table->Metatable, name);
        return found != null ? *found : default;
    }

    /// <summary>
    /// Adds the cost of indexing a value. A missing key leads on to the __index or __newindex metamethod, and each such
    /// step costs MetatableCost. A write that finds no metamethod inserts the key.
    /// </summary>
    private void Access(LuaSlot target, LuaSlot key, bool isWrite)
    {
        for (int i = 0; i < MaxChain && target.Type == LuaType.Table; i++, _cost += MetatableCost)
        {
            LuaTable* table = target.Table;
            LuaSlot* found = Find(table, key);
            if (found != null && found->Type != LuaType.Nil)
                return;
            target = Metamethod(target, isWrite ? internals.NewIndexName : internals.IndexName);
            if (target.Type != LuaType.Nil)
                continue;
            if (isWrite && found == null)
                Insert(table, key);
            return;
        }
    }

    /// <summary>
    /// Adds the cost of inserting a key. If no node is free, Lua counts all keys, even if the table keeps its size.
    /// </summary>
    private void Insert(LuaTable* table, LuaSlot key)
    {
        bool hasNodes = table->LastFree != null;
        if (hasNodes && MainNode(table, Normalize(key))->Value.Type == LuaType.Nil)
            return;
        for (LuaNode* node = table->LastFree; node > table->Nodes;)
        {
            node--;
            bool isFree = node->KeyTag == 0;
            if (isFree)
                return;
        }

        _cost += table->ArraySize / ScannedSlots + table->NodeCount * 2;
    }

    /// <summary>
    /// Adds the cost of a call. If the number of arguments varies, the hook cannot see it, and it is given as -1.
    /// </summary>
    private void Call(LuaSlot* function, int arguments)
    {
        // Each link of a chain of __call moves all arguments, and adds one.
        LuaSlot handler = *function;
        for (int links = 0; links < MaxChain && handler.Type == LuaType.Table; links++)
        {
            handler = CallHandlerOf(handler);
            _cost += 1 + links / ScannedSlots;
        }

        // Only next, rawequal, rawget and rawset are retraced. Their arguments follow the function on the stack.
        nint code = function->NativeCode; // 0 unless it is a C function
        if (code == internals.Next && arguments == 1 && function[1].Type == LuaType.Table)
            Advance(function[1].Table, default);
        if (code == 0 || arguments < 2)
            return;
        if (code == internals.RawEqual)
            AreEqual(function[1], function[2]);
        if (function[1].Type != LuaType.Table)
            return;
        if (code == internals.Next)
            Advance(function[1].Table, function[2]);
        else if (code == internals.RawGet)
            Find(function[1].Table, function[2]);
        else if (code == internals.RawSet && Find(function[1].Table, function[2]) == null)
            Insert(function[1].Table, function[2]);
    }

    /// <summary>Adds the cost of 'next', which must skip the slots of removed keys.</summary>
    private void Advance(LuaTable* table, LuaSlot key)
    {
        // Positions count the slots of the array first, and then the nodes.
        long size = table->ArraySize, start = 0;
        if (key.Type != LuaType.Nil)
        {
            LuaSlot* found = Find(table, key);
            if (found == null)
                return;
            bool isInArray = found >= table->Array && found < table->Array + size;
            start = 1 + (isInArray ? found - table->Array : size + ((LuaNode*)found - table->Nodes));
        }

        long at = start, end = size + table->NodeCount;
        while (at < end && (at < size ? table->Array[at].Type : table->Nodes[at - size].Value.Type) == LuaType.Nil)
            at++;
        _cost += (at - start) / ScannedSlots;
    }

    /// <summary>Returns the slot of a key's value, which may be empty, or null if the key has none.</summary>
    private LuaSlot* Find(LuaTable* table, LuaSlot key)
    {
        key = Normalize(key);
        if (key.Tag == LuaSlot.IntegerTag && (ulong)(key.Bits - 1) < (ulong)table->ArraySize)
            return table->Array + (key.Bits - 1);
        if (key.Type == LuaType.Nil)
            return null;

        _cost += table->NodeCount > CachedNodes ? CacheMiss : 0;
        LuaNode* node = MainNode(table, key);
        long links = 0;
        bool isFound = AreEqual(node->Key, key);
        while (!isFound && node->Next != 0)
        {
            node += node->Next;
            links++;
            isFound = AreEqual(node->Key, key);
        }

        // Rounding down makes the usual chains, of fewer than four links, free.
        _cost += links / 4 * 4;
        return isFound ? (LuaSlot*)node : null;
    }

    /// <summary>A float with an integer's value is stored as that integer.</summary>
    private static LuaSlot Normalize(LuaSlot key) =>
        key.IsFloat && double.IsInteger(key.Float) && key.Float is >= long.MinValue and < -(double)long.MinValue
            ? new LuaSlot(LuaSlot.IntegerTag, (long)key.Float) : key;

    /// <summary>The node at which the search for a key begins, computed as in mainpositionTV of ltable.c.</summary>
    private LuaNode* MainNode(LuaTable* table, LuaSlot key)
    {
        ulong mask = (ulong)table->NodeCount - 1;
        return table->Nodes + key.Type switch
        {
            LuaType.String => HashOfText(key) & mask,
            LuaType.Boolean => (ulong)(key.Tag >> 4) & mask,
            LuaType.Number => (key.IsFloat ? HashOfFloat(key.Float) : (ulong)key.Bits) % (mask | 1),
            LuaType.Nil => 0,
            _ => (uint)key.Bits % (mask | 1),
        };
    }

    private uint HashOfText(LuaSlot key)
    {
        LuaText* header = (LuaText*)key.Bits;
        if (key.IsLongString && header->HasHash == 0)
        {
            // Compute and cache the hash, as Lua is about to do. Only strings that this script created are charged,
            // because a constant may already have its hash from an earlier run on some nodes.
            header->Hash = HashSeed.Hash(key.Text, 0);
            header->HasHash = 1;
            _cost += isOwnString(key) ? key.Text.Length / HashedBytes : 0;
        }

        return header->Hash;
    }

    private static uint HashOfFloat(double value)
    {
        if (!double.IsFinite(value) || value == 0)
            return 0;
        int exponent = Math.ILogB(value) + 1;
        uint hash = (uint)exponent + (uint)(long)Math.ScaleB(value, 31 - exponent);
        return hash <= int.MaxValue ? hash : ~hash;
    }

    /// <summary>Compares two values, and adds the cost of comparing long strings.</summary>
    private bool AreEqual(LuaSlot left, LuaSlot right)
    {
        if (left.Tag != right.Tag)
            return false;
        if (left.Type is LuaType.Nil or LuaType.Boolean || left.Bits == right.Bits)
            return true;
        if (!left.IsLongString || left.Text.Length != right.Text.Length)
            return false;
        int common = left.Text.CommonPrefixLength(right.Text);
        _cost += common / ComparedBytes;
        return common == left.Text.Length;
    }

    /// <summary>Lua orders strings with strcoll, which it calls again after each zero byte.</summary>
    private void Order(LuaSlot left, LuaSlot right)
    {
        if (left.Type != LuaType.String || right.Type != LuaType.String)
            return;
        ReadOnlySpan<byte> common = left.Text[..left.Text.CommonPrefixLength(right.Text)];
        _cost += common.Length * 2L / ComparedBytes + common.Count((byte)0) * 2L;
    }
}
