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
    /// <summary>A script is charged one instruction for this many bytes that a library copies.</summary>
    public const int CopiedBytesPerInstruction = 32;

    private const int MaxChain = 2000; // MAXTAGLOOP

    // An instruction has the opcode (7 bits), the operand A (8), the flag k (1), and the operands B and C (8 each).
    private const int OpcodeMask = 127;
    private const int ConstantOperandFlag = 1 << 15;

    private const int ComparedBytesPerInstruction = 64;
    private const int HashedBytesPerInstruction = 6;
    private const int SlotsPerInstruction = 6;

    private const int MetatableCost = 4;
    private const int IterationCost = 4;

    // A lookup in a table with more nodes usually misses the processor's caches.
    private const int CachedNodes = 1 << 17;
    private const int CacheMiss = 8;

    // The estimate in progress. The private methods retrace Lua's steps and add their cost here, but change no table.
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
                ChargeAccess(LuaClosure.Upvalue(closure, b), constants[c], isWrite: false);
                break;
            case Operation.Get or Operation.GetMethod when (code & ConstantOperandFlag) == 0:
                ChargeAccess(registers[b], registers[c], isWrite: false);
                break;
            case Operation.GetItem:
                ChargeAccess(registers[b], new LuaSlot(LuaSlot.IntegerTag, c), isWrite: false);
                break;
            case Operation.GetField or Operation.GetMethod:
                ChargeAccess(registers[b], constants[c], isWrite: false);
                break;
            case Operation.SetUpvalueField:
                ChargeAccess(LuaClosure.Upvalue(closure, a), constants[b], isWrite: true);
                break;
            case Operation.Set:
                ChargeAccess(registers[a], registers[b], isWrite: true);
                break;
            case Operation.SetItem:
                ChargeAccess(registers[a], new LuaSlot(LuaSlot.IntegerTag, b), isWrite: true);
                break;
            case Operation.SetField:
                ChargeAccess(registers[a], constants[b], isWrite: true);
                break;
            case Operation.Equal:
                CompareAndCharge(registers[a], registers[b]);
                break;
            case Operation.EqualConstant:
                CompareAndCharge(registers[a], constants[b]);
                break;
            case Operation.Less or Operation.LessOrEqual:
                ChargeOrdering(registers[a], registers[b]);
                break;
            case Operation.Call or Operation.TailCall:
                ChargeCall(registers + a, arguments: b - 1); // B counts the function too
                break;
            case Operation.BeginIteration or Operation.Iterate:
                _cost += IterationCost;
                ChargeCall(registers + a, arguments: 2);
                break;
        }

        return _cost;
    }

    /// <summary>The cost of finding a key among those that collide with it.</summary>
    public long OfLookup(LuaTable* table, LuaSlot key)
    {
        _cost = 0;
        FindAndCharge(table, key);
        return _cost;
    }

    /// <summary>Returns the __call metamethod of a value, or nil.</summary>
    public LuaSlot CallHandlerOf(LuaSlot value) => Metamethod(value, internals.CallName);

    private LuaSlot Metamethod(LuaSlot value, LuaSlot name)
    {
        if (value.Type != LuaType.Table || value.Table->Metatable == null)
            return default;
        LuaSlot* found = FindAndCharge(value.Table->Metatable, name);
        return found != null ? *found : default;
    }

    /// <summary>
    /// Adds the cost of indexing a value. A missing key leads on to the __index or __newindex metamethod, and each such
    /// step costs MetatableCost. A write that finds no metamethod inserts the key.
    /// </summary>
    private void ChargeAccess(LuaSlot target, LuaSlot key, bool isWrite)
    {
        for (int i = 0; i < MaxChain && target.Type == LuaType.Table; i++)
        {
            LuaTable* table = target.Table;
            LuaSlot* found = FindAndCharge(table, key);
            if (found != null && found->Type != LuaType.Nil)
                return;
            target = Metamethod(target, isWrite ? internals.NewIndexName : internals.IndexName);
            if (target.Type == LuaType.Nil)
            {
                if (isWrite && found == null)
                    ChargeInsert(table, key);
                return;
            }

            _cost += MetatableCost;
        }
    }

    /// <summary>An insertion costs extra only if no node is free. Lua then counts all keys, to rehash them.</summary>
    private void ChargeInsert(LuaTable* table, LuaSlot key)
    {
        bool hasNodes = table->LastFree != null;
        bool isMainNodeFree = hasNodes && MainNode(table, Normalize(key))->Value.Type == LuaType.Nil;
        if (!isMainNodeFree && !HasUnusedNode(table))
            _cost += table->ArraySize / SlotsPerInstruction + table->NodeCount * 2;
    }

    /// <summary>Searches as Lua does: downwards from LastFree, for a node without a key.</summary>
    private static bool HasUnusedNode(LuaTable* table)
    {
        for (LuaNode* node = table->LastFree; node > table->Nodes;)
        {
            node--;
            if (node->KeyTag == 0)
                return true;
        }

        return false;
    }

    /// <summary>
    /// Adds the cost of a call. If the number of arguments varies, the hook cannot see it, and it is given as -1.
    /// </summary>
    private void ChargeCall(LuaSlot* function, int arguments)
    {
        // Each link of a chain of __call moves all arguments, and adds one.
        LuaSlot handler = *function;
        for (int links = 0; links < MaxChain && handler.Type == LuaType.Table; links++)
        {
            handler = CallHandlerOf(handler);
            _cost += 1 + links / SlotsPerInstruction;
        }

        ChargeBuiltIn(function, arguments);
    }

    /// <summary>Retraces next, rawequal, rawget and rawset. Their arguments follow the function on the stack.</summary>
    private void ChargeBuiltIn(LuaSlot* function, int arguments)
    {
        nint code = function->NativeCode; // 0 unless it is a C function
        if (code == internals.Next && arguments == 1 && function[1].Type == LuaType.Table)
            ChargeNext(function[1].Table, key: default);
        if (code == 0 || arguments < 2)
            return;
        if (code == internals.RawEqual)
            CompareAndCharge(function[1], function[2]);
        if (function[1].Type != LuaType.Table)
            return;
        if (code == internals.Next)
            ChargeNext(function[1].Table, function[2]);
        else if (code == internals.RawGet)
            FindAndCharge(function[1].Table, function[2]);
        else if (code == internals.RawSet && FindAndCharge(function[1].Table, function[2]) == null)
            ChargeInsert(function[1].Table, function[2]);
    }

    /// <summary>Adds the cost of 'next', which must skip the slots of removed keys.</summary>
    private void ChargeNext(LuaTable* table, LuaSlot key)
    {
        // Positions count the slots of the array first, and then the nodes.
        long size = table->ArraySize, start = 0;
        if (key.Type != LuaType.Nil)
        {
            LuaSlot* found = FindAndCharge(table, key);
            if (found == null)
                return;
            bool isInArray = found >= table->Array && found < table->Array + size;
            start = 1 + (isInArray ? found - table->Array : size + ((LuaNode*)found - table->Nodes));
        }

        long at = start, end = size + table->NodeCount;
        while (at < end && (at < size ? table->Array[at].Type : table->Nodes[at - size].Value.Type) == LuaType.Nil)
            at++;
        _cost += (at - start) / SlotsPerInstruction;
    }

    /// <summary>Returns the slot of a key's value, which may be empty, or null if the key has none.</summary>
    private LuaSlot* FindAndCharge(LuaTable* table, LuaSlot key)
    {
        key = Normalize(key);
        if (key.Tag == LuaSlot.IntegerTag && (ulong)(key.Bits - 1) < (ulong)table->ArraySize)
            return table->Array + (key.Bits - 1);
        if (key.Type == LuaType.Nil)
            return null;

        _cost += table->NodeCount > CachedNodes ? CacheMiss : 0;
        LuaNode* node = MainNode(table, key);
        long links = 0;
        bool isFound = CompareAndCharge(node->Key, key);
        while (!isFound && node->Next != 0)
        {
            node += node->Next;
            links++;
            isFound = CompareAndCharge(node->Key, key);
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
            _cost += isOwnString(key) ? key.Text.Length / HashedBytesPerInstruction : 0;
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

    /// <summary>Returns whether two values are equal. Only long strings cost extra.</summary>
    private bool CompareAndCharge(LuaSlot left, LuaSlot right)
    {
        if (left.Tag != right.Tag)
            return false;
        if (left.Type is LuaType.Nil or LuaType.Boolean || left.Bits == right.Bits)
            return true;
        if (!left.IsLongString || left.Text.Length != right.Text.Length)
            return false;
        int common = left.Text.CommonPrefixLength(right.Text);
        _cost += common / ComparedBytesPerInstruction;
        return common == left.Text.Length;
    }

    /// <summary>Lua orders strings with strcoll, which it calls again after each zero byte.</summary>
    private void ChargeOrdering(LuaSlot left, LuaSlot right)
    {
        if (left.Type != LuaType.String || right.Type != LuaType.String)
            return;
        ReadOnlySpan<byte> common = left.Text[..left.Text.CommonPrefixLength(right.Text)];
        _cost += common.Length * 2L / ComparedBytesPerInstruction + common.Count((byte)0) * 2L;
    }
}
