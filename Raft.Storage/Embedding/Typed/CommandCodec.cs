using System.Runtime.Serialization;
using Microsoft.Extensions.Logging;
using Raft.Storage.Node;

namespace Raft.Storage.Typed;

/// <summary>The first byte of an entry of a <see cref="RaftStateMachine{TState, TCommand, TResult}"/>.</summary>
/// <remarks>
/// An entry is a command, or a tick that fires a timer. Each kind has three generations. All stay readable, and each is
/// proposed only if all nodes speak its protocol:
/// <code>
/// generation  release  protocol  first byte                a command's JSON
/// plain       0.3.0    any       PlainCommand, PlainTick   System.Text.Json with the program's options
/// legacy      0.4.0    4         Command, Tick             the same, as LegacyFormat extends it
/// image       0.5.0    5         ImageCommand, ImageTick   an exact copy of the object graph
/// </code>
/// An entry is skipped if an operator lists it in RaftNodeOptions.SkippedEntries.
/// </remarks>
internal static class TypedEntry
{
    /// <summary>A command follows, which is read with the program's own options, as release 0.3.0 reads it.</summary>
    public const byte PlainCommand = 1;

    /// <summary>Fires the earliest due timer. Skipping the entry leaves the timer set, as in release 0.3.0.</summary>
    public const byte PlainTick = 2;

    /// <summary>A command follows, in the <see cref="LegacyFormat"/> or a custom one. Since protocol 4.</summary>
    public const byte Command = 3;

    /// <summary>Fires the earliest due timer. Skipping the entry removes the timer. Since protocol 4.</summary>
    public const byte Tick = 4;

    /// <summary>
    /// A command follows, in the <see cref="ImageFormat"/>. The timers that it sets use that format too. Since protocol
    /// 5.
    /// </summary>
    public const byte ImageCommand = 5;

    /// <summary>Like <see cref="Tick"/>, but the timers that it sets are images. Since protocol 5.</summary>
    public const byte ImageTick = 6;

    public static bool IsTick(ReadOnlySpan<byte> payload) => payload is [PlainTick or Tick or ImageTick];

    /// <summary>The protocol that all nodes must speak before such an entry is proposed; 0 if it is plain.</summary>
    public static int ProtocolOf(ReadOnlySpan<byte> payload) => payload switch
    {
        [ImageCommand or ImageTick, ..] => NodeCodec.ImagesProtocol,
        [Command or Tick, ..] => NodeCodec.TypedProtocol,
        _ => 0,
    };

    public static byte TickFor(int protocol) =>
        protocol >= NodeCodec.ImagesProtocol ? ImageTick
        : protocol >= NodeCodec.TypedProtocol ? Tick
        : PlainTick;
}

/// <summary>Turns commands into entries that every node reads alike, and back.</summary>
/// <remarks>
/// Images have two forms: the first, of release 0.5.0, and the newest, with additions that 0.5.0 cannot read.
/// <c>_codec</c> writes the first form while there are older readers. <c>_newestFormCodec</c> never does.
/// </remarks>
/// <param name="serializer">The program's serializer.</param>
/// <param name="owner">The class of the state machine.</param>
/// <param name="logger">Gets the warnings about fields and properties that are not read back as written.</param>
/// <param name="hasOlderReaders">Whether a node may read only the first form of images, of release 0.5.0.</param>
internal sealed class CommandCodec<TCommand>(
    IRaftSerializer serializer, Type owner, Func<ILogger> logger, Func<bool>? hasOlderReaders = null)
{
    private readonly ValueCodec<TCommand> _codec = new(serializer, owner, logger, hasOlderReaders);
    private readonly ValueCodec<TCommand> _newestFormCodec = new(serializer, owner, logger);

    /// <summary>False for a custom serializer, which writes the same bytes in all generations.</summary>
    private bool UsesJson => _codec.Image is not null;

    /// <summary>
    /// Encodes an image if the cluster reads images or is about to, and otherwise an older form. A custom serializer
    /// never writes an image. This call does not wait for an upgrade: the node defers the proposal instead.
    /// </summary>
    /// <exception cref="SerializationException">The command would not arrive as it is.</exception>
    public byte[] Encode(TCommand command, NodeMember member)
    {
        ArgumentNullException.ThrowIfNull(command);
        return UsesJson && member.Upgrades.AllowImagesOrBeginWait()
            ? _codec.Encode(command) : EncodeForUpgrade(command, member.Protocol.Required);
    }

    /// <summary>Encodes a command that is no image: during an upgrade, and always with a custom serializer.</summary>
    /// <exception cref="SerializationException">A node with this protocol would not read all of it.</exception>
    public byte[] EncodeForUpgrade(TCommand command, int protocol)
    {
        bool isPlain = protocol < NodeCodec.TypedProtocol;
        return isPlain
            ? _codec.EncodePlain(command, [TypedEntry.PlainCommand])
            : _codec.EncodeLegacy(command, [TypedEntry.Command], protocol);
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
    /// JSON        legacy   EncodeLegacyTimer  refused if release 0.4.0 would find the loss; otherwise set and logged
    /// JSON        image    EncodeImageTimer   refused if the newest form fails too
    /// </code>
    /// </remarks>
    /// <param name="name">The timer, for messages.</param>
    /// <param name="command">Its command.</param>
    /// <param name="entry">The entry that is being applied.</param>
    /// <param name="protocol">The cluster's protocol, which decides how the timer will be read.</param>
    /// <exception cref="SerializationException">The command would not be read back as it is.</exception>
    public byte[] EncodeTimer(string name, TCommand command, ReadOnlySpan<byte> entry, int protocol)
    {
        try
        {
            if (!UsesJson)
                return _codec.Encode(command);

            int entryProtocol = TypedEntry.ProtocolOf(entry);
            return entryProtocol < NodeCodec.ImagesProtocol
                ? EncodeLegacyTimer(name, command, entryProtocol, protocol) : EncodeImageTimer(command);
        }
        catch (SerializationException exception) when (!UsesJson && IsPlain(entry))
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

        // An image includes the entry's first byte as its marker. Any other command follows that byte.
        if (_codec.IsImage(span))
            return Decode(span, command: entry);

        // No encoder puts an image after these bytes. Reject that here, because the overload below would accept it.
        if (span is [TypedEntry.PlainCommand or TypedEntry.Command, ..] && !_codec.IsImage(span[1..]))
            return Decode(span, command: entry[1..]);

        throw new SerializationException("The entry was not proposed by a RaftStateMachine.");
    }

    /// <summary>
    /// Reads a command. An image is recognized by its first byte. For any other command, the kind of the entry decides
    /// the format. For a timer's command, that entry is the tick which fires the timer.
    /// </summary>
    public TCommand Decode(ReadOnlySpan<byte> entry, ReadOnlyMemory<byte> command)
    {
        try
        {
            return (IsPlain(entry) ? _codec.DecodePlain(command) : _codec.Decode(command))
                ?? throw new InvalidDataException("It is null.");
        }
        catch (Exception exception) when (exception is not OutOfMemoryException)
        {
            throw new SerializationException(
                $"The command cannot be deserialized as {typeof(TCommand).DisplayName()}: {exception.Message}",
                exception);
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
    /// Encodes the command for older readers if possible, and otherwise in the newest form. Nodes learn of an upgrade
    /// at different entries, so a refusal must not depend on whether there are older readers.
    /// </summary>
    private byte[] EncodeImageTimer(TCommand command)
    {
        try
        {
            return _codec.Encode(command);
        }
        catch (SerializationException)
        {
            return _newestFormCodec.Encode(command);
        }
    }

    /// <summary>
    /// Encodes a timer that a plain or legacy entry sets. A replay must decide as the entry's release did. So if
    /// WriteTimer finds that the command loses data, a legacy entry refuses the timer, and a plain entry sets it. Any
    /// loss in a timer that is set is only logged.
    /// </summary>
    private byte[] EncodeLegacyTimer(string name, TCommand command, int entryProtocol, int clusterProtocol)
    {
        LegacyFormat legacy = _codec.Legacy!;
        byte[] bytes = legacy.WriteTimer(command, serializer, out string? loss);
        if (loss is not null && entryProtocol >= NodeCodec.TypedProtocol)
            throw new SerializationException(loss);

        try
        {
            _codec.VerifyRoundTrip(command, bytes, clusterProtocol >= NodeCodec.TypedProtocol ? legacy : serializer);
        }
        catch (Exception exception) when (exception is not OutOfMemoryException)
        {
            ReportLoss(name, loss ?? exception.Message);
        }

        return bytes;
    }

    private static bool IsPlain(ReadOnlySpan<byte> entry) => TypedEntry.ProtocolOf(entry) == 0;

    private void ReportLoss(string name, string loss) => logger().LogError(
        "The command of the timer '{Timer}' loses data, because it was set before the upgrade: {Loss}", name, loss);
}
