using System.Runtime.Serialization;
using Microsoft.Extensions.Logging;
using Raft.Storage.Node;
using Raft.Storage.Serialization;

namespace Raft.Storage.StateMachines;

/// <summary>The first byte of an entry of a <see cref="RaftStateMachine{TState, TCommand, TResult}"/>.</summary>
/// <remarks>
/// An entry is a command, or a tick that fires a timer. Each kind has three generations, which all stay readable. Only
/// the last is proposed, except that the command of a custom serializer follows the byte Command.
/// <code>
/// generation  release  first byte                a command's JSON
/// plain       0.3.0    PlainCommand, PlainTick   System.Text.Json with the program's options
/// legacy      0.4.0    Command, Tick             the same, as LegacyFormat extends it
/// image       0.5.0    ImageCommand, ImageTick   an exact copy of the object graph
/// </code>
/// Since protocol 9, the high bit of the byte is set if a refusal undoes the command (see RefusalRules).
/// An entry is skipped if an operator lists it in RaftNodeOptions.SkippedEntries.
/// </remarks>
internal static class TypedEntry
{
    /// <summary>A command follows, which is read with the program's own options, as release 0.3.0 reads it.</summary>
    public const byte PlainCommand = 1;

    /// <summary>Fires the earliest due timer. Skipping the entry leaves the timer set, as in release 0.3.0.</summary>
    public const byte PlainTick = 2;

    /// <summary>A command follows, in the <see cref="LegacyFormat"/> or a custom one.</summary>
    public const byte Command = 3;

    /// <summary>Fires the earliest due timer. Skipping the entry removes the timer.</summary>
    public const byte Tick = 4;

    /// <summary>A command follows, in the <see cref="ImageFormat"/>. The timers that it sets are images too.</summary>
    public const byte ImageCommand = ImageFormat.Marker;

    /// <summary>Like <see cref="Tick"/>, but the timers that it sets are images.</summary>
    public const byte ImageTick = 6;

    /// <summary>The first byte, as one of the constants of this class; 0 for an empty payload.</summary>
    public static int KindOf(ReadOnlySpan<byte> payload) => payload.IsEmpty ? 0 : payload[0] & ~RefusalRules.Undoable;

    public static bool IsTick(ReadOnlySpan<byte> payload) =>
        payload.Length == 1 && KindOf(payload) is PlainTick or Tick or ImageTick;

    public static bool IsPlain(ReadOnlySpan<byte> payload) => KindOf(payload) is PlainCommand or PlainTick;

    public static bool IsLegacy(ReadOnlySpan<byte> payload) => KindOf(payload) is Command or Tick;

    public static bool IsUndoable(ReadOnlySpan<byte> payload) => payload is [>= RefusalRules.Undoable, ..];
}

/// <summary>Turns commands into entries that every node reads alike, and back.</summary>
/// <param name="serializer">The program's serializer.</param>
/// <param name="owner">The class of the state machine.</param>
/// <param name="logger">Gets the warnings about fields and properties that are not read back as written.</param>
internal sealed class CommandCodec<TCommand>(IRaftSerializer serializer, Type owner, Func<ILogger> logger)
{
    private readonly ValueCodec<TCommand> _codec = new(serializer, owner, logger);

    /// <summary>False for a custom serializer, which writes the same bytes in all generations.</summary>
    private bool UsesJson => _codec.Image is not null;

    private CommandFingerprints Fingerprints =>
        field ??= new(_codec.Image?.Catalog ?? DescribeFields(), typeof(TCommand));

    /// <summary>Encodes an image, or the bytes of a custom serializer.</summary>
    /// <exception cref="SerializationException">The command would not arrive as it is.</exception>
    public byte[] Encode(TCommand command)
    {
        ArgumentNullException.ThrowIfNull(command);
        return UsesJson ? _codec.Encode(command) : _codec.Encode(command, [TypedEntry.Command]);
    }

    /// <summary>
    /// Serializes a timer's command. All nodes must set or refuse the same timers, so the entry that sets the timer
    /// decides the format. The bytes of an image may still differ between nodes (see <see cref="DigestOf"/>).
    /// </summary>
    /// <remarks>
    /// <code>
    /// serializer  entry    written by         if the command would not be read back
    /// custom      plain    the serializer     the timer is set, and the loss is logged
    /// custom      other    the serializer     the timer is refused
    /// JSON        plain    EncodeLegacyTimer  the timer is set, and the loss is logged
    /// JSON        legacy   EncodeLegacyTimer  refused if release 0.4.0 would find the loss; otherwise set
    /// JSON        image    ValueCodec         the timer is refused
    /// </code>
    /// </remarks>
    /// <param name="name">The timer, for messages.</param>
    /// <param name="command">Its command.</param>
    /// <param name="entry">The entry that is being applied.</param>
    /// <exception cref="SerializationException">The command would not be read back as it is.</exception>
    public byte[] EncodeTimer(string name, TCommand command, ReadOnlySpan<byte> entry)
    {
        try
        {
            bool isImage = !TypedEntry.IsPlain(entry) && !TypedEntry.IsLegacy(entry);
            return UsesJson && !isImage ? EncodeLegacyTimer(name, command, entry) : _codec.Encode(command);
        }
        catch (SerializationException exception) when (!UsesJson && TypedEntry.IsPlain(entry))
        {
            // An entry in the form of release 0.3.0 sets the timer all the same, as in EncodeLegacyTimer.
            ReportLoss(name, exception.Message);
            return serializer.ToBytes(command);
        }
        catch (SerializationException exception)
        {
            throw new SerializationException($"The command of the timer '{name}' is refused. {exception.Message}");
        }
    }

    /// <summary>Reads the command of an entry that is not a tick.</summary>
    /// <exception cref="SerializationException">The entry holds no command that this build can read.</exception>
    public TCommand Decode(ReadOnlyMemory<byte> entry)
    {
        ReadOnlySpan<byte> span = entry.Span;
        int kind = TypedEntry.KindOf(span);

        // An image includes the entry's first byte as its marker. Any other command follows that byte.
        if (kind == TypedEntry.ImageCommand && UsesJson)
            return Decode(span, command: entry, isImage: true);

        // No encoder puts an image after these bytes. Reject that here, because the overload below would accept it.
        if (kind is TypedEntry.PlainCommand or TypedEntry.Command && !_codec.IsImage(span[1..]))
            return Decode(span, command: entry[1..]);

        throw new SerializationException("The entry was not proposed by a RaftStateMachine.");
    }

    /// <summary>
    /// Reads a command. An image is recognized by its first byte. For any other command, the kind of the entry decides
    /// the format. For a timer's command, that entry is the tick which fires the timer.
    /// </summary>
    public TCommand Decode(ReadOnlySpan<byte> entry, ReadOnlyMemory<byte> command) =>
        Decode(entry, command, _codec.IsImage(command.Span));

    private TCommand Decode(ReadOnlySpan<byte> entry, ReadOnlyMemory<byte> command, bool isImage)
    {
        try
        {
            TCommand decoded = isImage ? _codec.DecodeImage(command.Span)
                : TypedEntry.IsPlain(entry) ? _codec.DecodePlain(command)
                : _codec.Decode(command);
            return decoded ?? throw new InvalidDataException("It is null.");
        }
        catch (Exception exception) when (exception is not OutOfMemoryException)
        {
            throw new SerializationException(
                $"The command cannot be deserialized as {typeof(TCommand).DisplayName()}: {exception.Message}",
                exception);
        }
    }

    /// <summary>Identifies the command of an entry with a token. Called on the apply loop.</summary>
    public Fingerprint FingerprintOf(ReadOnlyMemory<byte> entry)
    {
        // The first byte depends on the leader.
        Fingerprint bytes = Fingerprint.Of(entry.IsEmpty ? [] : entry.Span[1..]);
        try
        {
            return bytes with { Members = Fingerprints.MembersOf(Decode(entry)!) };
        }
        catch (Exception exception) when (exception is not OutOfMemoryException)
        {
            return bytes; // a custom serializer may store more than fields, and Apply reports an unreadable command
        }
    }

    /// <summary>
    /// Returns the bytes that stand for a timer's command in a digest. An image's bytes depend on the build that set
    /// the timer, so its values are hashed instead.
    /// </summary>
    public byte[] DigestOf(byte[] command)
    {
        if (!_codec.IsImage(command))
            return command;

        using MemoryStream digest = new();
        try
        {
            ReadOnlySpan<byte> unwritable = "0"u8;
            ReadOnlySpan<byte> values =
                DigestWriter.TryWrite(_codec.Image!, _codec.Decode(command)) is { } json ? json.Span : unwritable;
            JsonDigest.Write(values, digest);
        }
        catch (SerializationException)
        {
            // An unreadable command adds nothing to the digest. The node stops when this timer fires.
        }

        return digest.ToArray();
    }

    /// <summary>
    /// Encodes a timer that a plain or legacy entry sets. A replay must decide as the entry's release did. So if
    /// WriteTimer finds that the command loses data, a legacy entry refuses the timer, and a plain entry sets it and
    /// logs the loss.
    /// </summary>
    private byte[] EncodeLegacyTimer(string name, TCommand command, ReadOnlySpan<byte> entry)
    {
        LegacyFormat legacy = _codec.Legacy!;
        byte[] bytes = legacy.WriteTimer(command, serializer, out string? loss);
        if (loss is not null && TypedEntry.IsLegacy(entry))
            throw new SerializationException(loss);

        if (loss is not null)
            ReportLoss(name, loss);

        return bytes;
    }

    // A custom serializer does not describe its classes.
    private ShapeCatalog DescribeFields() =>
        new JsonRaftSerializer(BuiltInJson.Fallback).Describe(typeof(TCommand), owner, ImagePurpose.Value);

    private void ReportLoss(string name, string loss) => logger().LogError(
        "The command of the timer '{Timer}' loses data, because it was set before the upgrade: {Loss}", name, loss);
}
