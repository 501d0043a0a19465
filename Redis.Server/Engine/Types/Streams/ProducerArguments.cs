using System.Buffers.Binary;
using System.IO.Hashing;
using System.Numerics;
using Redis.Server.Engine.Commands;
using Redis.Server.Engine.Formats;
using Redis.Server.Engine.Legacy;

namespace Redis.Server.Engine.Types;

/// <summary>
/// XADD's options "IDMP producer id" and "IDMPAUTO producer". A stream remembers each producer's recent idempotency
/// ids, so that a retried XADD adds no second entry. IDMPAUTO uses a hash of the fields and values as the id.
/// </summary>
internal ref struct ProducerArguments
{
    private const int AutomaticIdLength = 16;

    private bool _isAutomatic;

    public bool IsSpecified { get; private set; }

    public ReadOnlySpan<byte> Name { get; private set; }

    /// <summary>The producer's idempotency id for the entry. With IDMPAUTO, it is empty until Complete.</summary>
    public ReadOnlySpan<byte> Id { get; private set; }

    /// <summary>
    /// The IDMPAUTO id in the format of this server's release 0.2.0. It is still computed, because a stream may store
    /// ids from that release. Empty without IDMPAUTO.
    /// </summary>
    public ReadOnlySpan<byte> LegacyId { get; private set; }

    /// <summary>Parses the option at <paramref name="index"/>, and advances past it.</summary>
    public OptionResult ReadOption(CommandContext context, CommandArgs args, ref int index)
    {
        bool isAutomatic = args.Is(index, "idmpauto"u8);
        int operands = isAutomatic ? 1 : 2;
        if (context.Version < GroupVersion.Redis88)
            return OptionResult.Unrecognized;
        if (!isAutomatic && !args.Is(index, "idmp"u8))
            return OptionResult.Unrecognized;
        if (index + operands >= args.Count)
            return OptionResult.Unrecognized;

        if (IsSpecified)
        {
            context.Reply.Error("ERR syntax error, IDMP/IDMPAUTO specified multiple times"u8);
            return OptionResult.Failed;
        }

        IsSpecified = true;
        _isAutomatic = isAutomatic;
        Name = args[index + 1];
        Id = isAutomatic ? default : args[index + 2];
        if (Name.IsEmpty)
        {
            context.Reply.Error(isAutomatic
                ? "ERR syntax error, IDMPAUTO requires a non-empty producer ID"u8
                : "ERR syntax error, IDMP requires a non-empty producer ID"u8);
            return OptionResult.Failed;
        }

        if (Id.IsEmpty && !isAutomatic)
        {
            context.Reply.Error("ERR syntax error, IDMP requires a non-empty idempotent ID"u8);
            return OptionResult.Failed;
        }

        index += 1 + operands;
        return OptionResult.Parsed;
    }

    /// <summary>
    /// Call this after parsing, with the entry's fields and values. For IDMPAUTO, it computes the id from them,
    /// independent of the order of the pairs.
    /// </summary>
    public void Complete(CommandArgs pairs, int groupVersion)
    {
        if (!_isAutomatic)
            return;
        LegacyId = LegacyProducerId.Of(pairs);
        // All replicas must compute the same id, so the old format is used until every member supports the new one.
        Id = groupVersion >= GroupVersion.Redis88Details ? IdOf(pairs) : LegacyId;
    }

    /// <summary>
    /// Computes the same id as Redis, so that a retry is still recognized after the data has moved from Redis to this
    /// server or back.
    /// </summary>
    private static byte[] IdOf(CommandArgs pairs)
    {
        XxHash128 hash = new();
        Span<byte> length = stackalloc byte[sizeof(long)];
        ulong sumLow = 0, sumHigh = 0, xorLow = 0, xorHigh = 0;
        for (int i = 0; i < pairs.Count; i += 2)
        {
            BinaryPrimitives.WriteInt64LittleEndian(length, pairs[i].Length);
            hash.Reset();
            hash.Append(pairs[i]);
            hash.Append(length);
            hash.Append(pairs[i + 1]);
            UInt128 pair = hash.GetCurrentHashAsUInt128();
            ulong low = (ulong)pair;
            ulong high = (ulong)(pair >> 64);
            sumLow += low;
            sumHigh += high;
            xorLow ^= low;
            xorHigh ^= high;
        }

        byte[] id = new byte[AutomaticIdLength];
        BinaryPrimitives.WriteUInt128LittleEndian(id, new UInt128(
            upper: sumHigh ^ BitOperations.RotateLeft(xorLow, 1),
            lower: sumLow ^ BitOperations.RotateLeft(xorHigh, 1)));
        return id;
    }
}
