using System.Runtime.Serialization;
using Microsoft.Extensions.Logging;
using Raft.Storage.Node;

namespace Raft.Storage.Typed;

/// <summary>The first byte of an entry of a <see cref="RaftStateMachine{TState, TCommand, TResult}"/>.</summary>
internal static class TypedEntry
{
    /// <summary>A command follows, which is read with the program's own options, as release 0.3.0 reads it.</summary>
    public const byte PlainCommand = 1;

    /// <summary>Fires the earliest due timer. Skipping the entry leaves the timer set, as in release 0.3.0.</summary>
    public const byte PlainTick = 2;

    /// <summary>A command follows, which is read with the <see cref="JsonContract"/>. Since protocol 4.</summary>
    public const byte Command = 3;

    /// <summary>Fires the earliest due timer. Skipping the entry removes the timer. Since protocol 4.</summary>
    public const byte Tick = 4;

    public static bool IsTick(ReadOnlySpan<byte> payload) => payload is [PlainTick or Tick];

    public static bool NeedsUpgrade(ReadOnlySpan<byte> payload) => payload is [Command or Tick, ..];
}

/// <summary>Turns commands into entries that every member reads alike, and back.</summary>
/// <param name="plain">The program's serializer.</param>
/// <param name="logger">Gets the warnings about members that arrive in another form.</param>
internal sealed class CommandCodec<TCommand>(IRaftSerializer plain, Func<ILogger> logger)
{
    private readonly ValueCodec<TCommand> _codec = new(plain);

    /// <exception cref="SerializationException">The command would not arrive as it is.</exception>
    public byte[] Encode(TCommand command, NodeMember member)
    {
        ArgumentNullException.ThrowIfNull(command);
        byte[] entry = _codec.Encode(command, [TypedEntry.Command], ValueAspects.Proposal, logger());
        if (member.Protocol.Required >= NodeCodec.TypedVersion)
            return entry;

        // A new cluster is about to agree on the protocol, and holds the entry back until then.
        bool isBlocked = member.IsUpgradeBlocked(NodeCodec.TypedVersion);
        ValueAspects aspects = isBlocked ? ValueAspects.Comparers | ValueAspects.ContentOnly : ValueAspects.Value;
        return TryEncodePlain(command, aspects, logger(), out string? loss) ?? (isBlocked
            ? throw new SerializationException(
                $"Release 0.3.0 would lose a part of the command: {loss} It is accepted as it is once all members are "
                + $"upgraded and {nameof(RaftNodeOptions.AllowDowngrade)} is off.")
            : entry);
    }

    /// <summary>Serializes a timer's command; if possible as release 0.3.0 does, since digests include it.</summary>
    public byte[] EncodeTimer(TCommand command, out string? loss)
    {
        byte[] bytes = TryEncodePlain(command, ValueAspects.Proposal, warnings: null, out _)?[1..]
            ?? _codec.Serializer.ToBytes(command);
        loss = _codec.FindLoss(command, _codec.Serializer, new MemoryStream(bytes), ValueAspects.Proposal, logger());
        return bytes;
    }

    /// <exception cref="SerializationException">The entry holds no command that this build can read.</exception>
    public TCommand Decode(ReadOnlyMemory<byte> entry) =>
        entry.Span is [TypedEntry.PlainCommand or TypedEntry.Command, ..] ? Decode(entry.Span, entry[1..])
        : throw new SerializationException("The entry was not proposed by a RaftStateMachine.");

    /// <summary>Reads a command in the way that its entry, or the tick of its timer, prescribes.</summary>
    public TCommand Decode(ReadOnlySpan<byte> entry, ReadOnlyMemory<byte> command)
    {
        try
        {
            return (TypedEntry.NeedsUpgrade(entry) ? _codec.Serializer : plain).FromBytes<TCommand>(command)
                ?? throw new InvalidDataException("It is null.");
        }
        catch (Exception exception) when (exception is not OutOfMemoryException)
        {
            throw new SerializationException(
                $"The command cannot be deserialized as {typeof(TCommand).DisplayName()}: {exception.Message}",
                exception);
        }
    }

    private byte[]? TryEncodePlain(TCommand command, ValueAspects aspects, ILogger? warnings, out string? loss)
    {
        try
        {
            byte[] entry = plain.ToBytes(command, [TypedEntry.PlainCommand]);
            loss = _codec.FindLoss(command, plain, new MemoryStream(entry, 1, entry.Length - 1), aspects, warnings);
            return loss is null ? entry : null;
        }
        catch (Exception exception) when (
            exception is ArgumentException or InvalidOperationException or NotSupportedException)
        {
            loss = exception.Message;
            return null;
        }
    }
}
