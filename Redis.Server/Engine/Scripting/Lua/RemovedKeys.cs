using System.Runtime.CompilerServices;
using System.Runtime.InteropServices;

namespace Redis.Server.Engine.Scripting.Lua;

/// <summary>
/// Carries the string keys that a script has removed from its tables through a garbage collection, so that next(t, k)
/// finds the same ones on all nodes (<see cref="Formats.GroupVersion.IsolatedScripts"/>).
/// </summary>
/// <remarks>
/// Lua's collector reduces such a key to its address (ltable.c, "dead keys"). Whether a later string has that address
/// depends on the allocator, and on the strings that other scripts keep interned. So a short key is kept alive until
/// its node is reused. A long one is kept only while the script refers to it, because its size counts.
/// </remarks>
internal sealed unsafe class RemovedKeys
{
    // The offset of allgc, the list of all objects, in global_State.
    private const int ObjectListOffset = 112;

    // Lua uses neither variant. The first is a value, which keeps its key alive, and the second is none.
    private const byte KeptValueTag = (byte)LuaType.Boolean | (3 << 4);
    private const byte WatchedValueTag = (byte)LuaType.Nil | (3 << 4);
    private const byte FreedType = 0;

    private readonly LuaHeap _heap;
    private readonly Header** _objects;
    private bool _hasTaggedNodes;
    private bool _defersFrees;
    private Header* _freed;

    /// <exception cref="PlatformNotSupportedException">The state does not have the expected layout.</exception>
    public RemovedKeys(LuaThread lua, LuaHeap heap)
    {
        _heap = heap;
        _objects = (Header**)(lua.State->Global + ObjectListOffset);
        lua.Push("a string that is too long to be interned is the newest object"u8);
        if ((long)*_objects != lua.State->At(-1)->Bits)
            throw HashSeed.Unexpected();
        lua.Pop();
    }

    [MethodImpl(MethodImplOptions.AggressiveOptimization)]
    public void BeforeCollection()
    {
        for (Header* item = *_objects; item != null; item = item->Next)
        {
            foreach (ref LuaNode node in NodesOf(item))
            {
                if (node.Value.Type != LuaType.Nil || node.Key.Type != LuaType.String)
                    continue;
                node.ValueTag = node.Key.IsLongString ? WatchedValueTag : KeptValueTag;
                _defersFrees |= node.Key.IsLongString;
                _hasTaggedNodes = true;
            }
        }
    }

    /// <summary>Takes a freed block that may be a watched key, whose header must stay readable.</summary>
    [MethodImpl(MethodImplOptions.AggressiveInlining)]
    public bool TryDeferFree(nint block, nuint size)
    {
        if (!_defersFrees || size <= LuaHeap.MaxShortStringSize)
            return false;
        *(Header*)block = new Header { Next = _freed, Type = FreedType, FreedSize = size };
        _freed = (Header*)block;
        return true;
    }

    /// <summary>Undoes <see cref="BeforeCollection"/>, whether or not Lua has collected since.</summary>
    [MethodImpl(MethodImplOptions.AggressiveOptimization)]
    public void AfterCollection()
    {
        if (!_hasTaggedNodes)
            return;
        for (Header* item = *_objects; item != null; item = item->Next)
        {
            foreach (ref LuaNode node in NodesOf(item))
                Untag(ref node);
        }

        while (_freed != null)
        {
            Header* block = _freed;
            _freed = block->Next;
            _heap.Free((nint)block, block->FreedSize);
        }

        _hasTaggedNodes = false;
        _defersFrees = false;
    }

    [MethodImpl(MethodImplOptions.AggressiveInlining)]
    private static void Untag(ref LuaNode node)
    {
        if (node.ValueTag is not (KeptValueTag or WatchedValueTag))
            return;
        if (node.ValueTag == WatchedValueTag && ((Header*)node.KeyBits)->Type == FreedType)
            node.KeyBits = 0;
        else if (node.ValueTag == WatchedValueTag)
            node.KeyTag = LuaSlot.LongStringTag;
        node.ValueTag = (byte)LuaType.Nil;
    }

    [MethodImpl(MethodImplOptions.AggressiveInlining)]
    private static Span<LuaNode> NodesOf(Header* item)
    {
        LuaTable* table = (LuaTable*)item;
        bool hasNodes = item->Type == (byte)LuaType.Table && table->LastFree != null;
        return hasNodes ? new Span<LuaNode>(table->Nodes, (int)table->NodeCount) : default;
    }

    /// <summary>The start of any object (GCObject).</summary>
    [StructLayout(LayoutKind.Explicit)]
    private struct Header
    {
        [FieldOffset(0)]
        public Header* Next;

        [FieldOffset(8)]
        public byte Type;

        [FieldOffset(16)]
        public nuint FreedSize;
    }
}
