using System.Runtime.Serialization;
using System.Text.Json;
using Microsoft.Extensions.Logging;
using Raft.Storage.Node;

namespace Raft.Storage.Typed;

/// <summary>
/// Serializes commands, stored results or dictionary values in a form that every node can read, even during a rolling
/// upgrade of this library.
/// </summary>
/// <remarks>
/// The first three forms apply if the application has passed JSON options, and the fourth if it has its own serializer.
/// <code>
/// form     since release   written by                      content
/// image    0.5.0           Encode                          ImageMarker, then the exact object graph as JSON
/// legacy   0.4.0           EncodeForUpgrade                plain, plus the fields that seem to hold data
/// plain    0.3.0           EncodeForUpgrade with isPlain   what System.Text.Json writes with those options
/// custom   any             both methods                    what the application's serializer writes
/// </code>
/// Plain and legacy JSON have no marker, so the caller passes isPlain. That is true only for a command whose log entry
/// has the format of release 0.3.0. A custom form is checked only for being readable, because its serializer may omit
/// data on purpose.
/// </remarks>
/// <param name="serializer">The program's serializer.</param>
/// <param name="owner">The class of the state machine.</param>
/// <param name="logger">Gets warnings.</param>
/// <param name="hasOlderReaders">Whether a node may run release 0.5.0, whose images have fewer features.</param>
internal sealed class ValueCodec<T>(
    IRaftSerializer serializer, Type owner, Func<ILogger> logger, Func<bool>? hasOlderReaders = null)
{
    /// <summary>Precedes an image. JSON cannot begin with this byte.</summary>
    public const byte ImageMarker = TypedEntry.ImageCommand;

    private readonly JsonRaftSerializer? _json = serializer as JsonRaftSerializer;
    private bool _skipsUnknownMemberCheck;

    /// <summary>Writes and reads images; null for a custom serializer.</summary>
    public ImageFormat? Image => field ??= _json is null ? null
        : new ImageFormat(_json.Describe(typeof(T), owner, ImagePurpose.Value), typeof(T), logger)
        {
            // A program compiled for release 0.4.0 or earlier may cast an object member to JsonElement, and would stop
            // all nodes if it got the original type.
            HasUntypedObjects = _json.IsEarlierProgram(owner),
            HasOlderReaders = hasOlderReaders,
        };

    /// <summary>Writes and reads the legacy form; null for a custom serializer.</summary>
    public LegacyFormat? Legacy => field ??= _json?.Extend(typeof(T), initial: null);

    /// <summary>Writes and reads the plain form, or the custom one.</summary>
    public IRaftSerializer Plain => serializer;

    // Like Legacy, but throws if the JSON has data for a property or field that the type lacks.
    private LegacyFormat Strict => field ??= _json!.Extend(typeof(T), initial: null, isStrict: true);

    public bool IsImage(ReadOnlySpan<byte> bytes) => _json is not null && bytes is [ImageMarker, ..];

    /// <summary>Returns the header, followed by the value in the newest form.</summary>
    /// <exception cref="SerializationException">The value cannot be stored exactly.</exception>
    public byte[] Encode(T value, ReadOnlySpan<byte> header = default)
    {
        try
        {
            if (Image is { } image)
                return image.ToBytes(value, header.IsEmpty ? [ImageMarker] : [.. header, ImageMarker]);

            byte[] bytes = serializer.ToBytes(value, header);
            serializer.ReadBack(new MemoryStream(bytes, header.Length, bytes.Length - header.Length), value);
            return bytes;
        }
        catch (SerializationException exception)
        {
            throw new SerializationException($"The value cannot be stored: {exception.Message}", exception);
        }
    }

    /// <summary>Returns the header, followed by the value in a form that releases before 0.5.0 can read.</summary>
    /// <param name="value">The value.</param>
    /// <param name="header">Precedes it.</param>
    /// <param name="protocol">The protocol version of the oldest node.</param>
    /// <param name="isPlain">Whether to write the plain form instead of the legacy one.</param>
    /// <exception cref="SerializationException">There is no such form.</exception>
    public byte[] EncodeForUpgrade(T value, ReadOnlySpan<byte> header, int protocol, bool isPlain = false)
    {
        if (Image is null)
            return Encode(value, header);

        try
        {
            IRaftSerializer writer = isPlain ? Plain : Legacy!;
            byte[] bytes = writer.ToBytes(value, header);
            EnsureRead(value, bytes.AsMemory(header.Length), writer);

            // A node of release 0.3.0 (before TypedProtocol) will read these legacy bytes as plain ones.
            if (!isPlain && protocol < NodeCodec.TypedProtocol)
                EnsureRead(value, bytes.AsMemory(header.Length), Plain);

            return bytes;
        }
        catch (Exception exception) when (exception is not OutOfMemoryException)
        {
            Encode(value); // if even an image cannot store the value, throw that error instead
            throw new SerializationException(
                $"An earlier release would lose a part of the value: {exception.Message} It is accepted as it is once "
                + $"all members are upgraded and {nameof(RaftNodeOptions.AllowDowngrade)} is off.", exception);
        }
    }

    /// <summary>
    /// Reads plain or legacy bytes back, and throws if data is lost. Losing only a comparer, a runtime type or object
    /// identity causes a warning, because applications of the earlier releases rely on such values being accepted.
    /// </summary>
    /// <exception cref="SerializationException">The reader loses data.</exception>
    public void EnsureRead(T value, ReadOnlyMemory<byte> bytes, IRaftSerializer reader)
    {
        T copy = reader.FromBytes<T>(bytes);

        // The first comparison includes types, comparers and identity. The second looks only at the content.
        if (Image!.FindDifference(value, copy, ImageDetail.State) is not { } changed)
            return;

        if (Image.FindDifference(value, copy, ImageDetail.Content) is { } lost)
            throw new SerializationException($"{lost} is not restored.");

        Image.Warn($"Until the upgrade is complete, {changed} arrives without its own type, comparer or identity.");
    }

    /// <summary>Reads a value.</summary>
    /// <param name="bytes">The value in any form.</param>
    /// <param name="isPlain">Whether JSON without the image marker is read as plain instead of legacy.</param>
    public T Decode(ReadOnlyMemory<byte> bytes, bool isPlain = false)
    {
        ReadOnlySpan<byte> span = bytes.Span;
        if (IsImage(span))
            return (T)Image!.Read(span[1..])!;

        T value = (isPlain ? Plain : Legacy ?? Plain).FromBytes<T>(bytes);

        // Only a program that was compiled for release 0.5.0 or later gets this warning.
        if (!_skipsUnknownMemberCheck && Image is { Catalog.EarlierRelease: null })
            WarnOfUnknownMembers(bytes);

        return value;
    }

    /// <summary>
    /// Reads the JSON again, and warns once if it has data for a property or field that the type lacks. That is no
    /// error, because the application may have removed the property long ago.
    /// </summary>
    private void WarnOfUnknownMembers(ReadOnlyMemory<byte> bytes)
    {
        try
        {
            Strict.FromBytes<T>(bytes);
        }
        catch (Exception exception) when (exception is not OutOfMemoryException)
        {
            // Only a JsonException is reported. Any other failure of the strict reader just ends these checks.
            _skipsUnknownMemberCheck = exception is not JsonException || TryWarnOfPartialRead(exception);
        }
    }

    // Returns false if there is no logger yet, so that a later value is checked again.
    private bool TryWarnOfPartialRead(Exception exception) =>
        Image!.Warn(
            $"A value of release 0.4.0 or earlier is read only in part. {exception.Message} If a member was "
            + "renamed, give the new one the old name in [JsonPropertyName].");
}
