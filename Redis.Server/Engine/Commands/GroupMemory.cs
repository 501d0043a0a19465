using System.Buffers.Binary;
using Redis.Server.Engine.Formats;

namespace Redis.Server.Engine.Commands;

/// <summary>
/// The memory of each member's process, as replicated state. The smallest decides the <see cref="MemoryBudget"/>.
/// </summary>
/// <remarks>
/// Members are assumed to be alike: the entry that raises the group version gives all of them the leader's memory, and
/// a new member is taken to have as much as the smallest. A member whose memory differs says so in an entry. The
/// snapshot field is a format byte, and then a node id (4 bytes) and its memory (8 bytes) for each member.
/// </remarks>
internal sealed class GroupMemory : ISnapshotPart
{
    private const string Field = "raft-member-memory";
    private const byte Format = 1;
    private const int MemberLength = sizeof(int) + sizeof(long);

    // Replaced whole, because another thread that saw a member without its record would propose that needlessly.
    private volatile State _state = new([], []);

    /// <summary>The least memory of a member; 0 while none is known. Thread-safe.</summary>
    public long Smallest { get; private set; }

    /// <summary>The part of an entry that gives a member's memory.</summary>
    public static byte[] Encode(int node, long bytes)
    {
        byte[] encoded = new byte[MemberLength];
        new ByteWriter(encoded).Put(node).Put(bytes).End();
        return encoded;
    }

    /// <summary>Whether the node is a member for which other memory is recorded, or none. Thread-safe.</summary>
    public bool Differs(int node, long bytes) =>
        _state is var (members, memory) && members.Contains(node) && memory.GetValueOrDefault(node) != bytes;

    /// <summary>Applies a configuration.</summary>
    public void SetMembers(int[] members) => Update(members, node => _state.Memory.GetValueOrDefault(node, Smallest));

    /// <summary>Applies what <see cref="Encode"/> returned. Members without a record get the same memory.</summary>
    public void Apply(ReadOnlySpan<byte> encoded)
    {
        int sender = BinaryPrimitives.ReadInt32LittleEndian(encoded);
        long bytes = BinaryPrimitives.ReadInt64LittleEndian(encoded[sizeof(int)..]);
        Update(_state.Members, node => node == sender ? bytes : _state.Memory.GetValueOrDefault(node, bytes));
    }

    public void Save(RdbExtras extras)
    {
        if (_state.Memory is { Count: > 0 } memory)
            extras.Add(Field, [Format, .. memory.SelectMany(static member => Encode(member.Key, member.Value))]);
    }

    public void Restore(RdbExtras extras)
    {
        SortedList<int, long> memory = [];
        if (extras.Find(Field) is { } bytes)
        {
            if (bytes is not [Format, ..] || bytes.Length % MemberLength != 1)
                throw new FormatException($"{Field} has an unknown format");

            ByteReader reader = new(bytes, 1);
            for (int left = bytes.Length / MemberLength; left > 0; left--)
                memory[reader.Int()] = reader.Long();
        }

        Replace(_state.Members, memory);
    }

    private void Update(int[] members, Func<int, long> memoryOf) => Replace(members, new SortedList<int, long>(
        members.Where(node => memoryOf(node) > 0).ToDictionary(static node => node, memoryOf)));

    private void Replace(int[] members, SortedList<int, long> memory) =>
        (_state, Smallest) = (new State(members, memory), memory.Count == 0 ? 0 : memory.Values.Min());

    private sealed record State(int[] Members, SortedList<int, long> Memory);
}
