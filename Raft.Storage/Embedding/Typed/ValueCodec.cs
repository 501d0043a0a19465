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
/// If the application has passed JSON options, there are three forms:
/// <code>
/// form     since release   written by     read by               content
/// image    0.5.0           Encode         Decode, DecodePlain   ImageMarker, then the exact object graph as JSON
/// legacy   0.4.0           EncodeLegacy   Decode                plain, plus the fields that seem to hold data
/// plain    0.3.0           EncodePlain    DecodePlain           what System.Text.Json writes with those options
/// </code>
/// If it has a custom serializer instead, all of these methods use that serializer.
/// </remarks>
/// <param name="serializer">The application's serializer.</param>
/// <param name="owner">The class of the state machine, which shows for which release it was compiled.</param>
/// <param name="logger">Gets warnings.</param>
/// <param name="hasOlderReaders">Whether a node may run release 0.5.0, whose images have fewer features.</param>
internal sealed class ValueCodec<T>(
    IRaftSerializer serializer, Type owner, Func<ILogger> logger, Func<bool>? hasOlderReaders = null)
{
    /// <summary>Precedes an image. JSON cannot begin with this byte.</summary>
    public const byte ImageMarker = TypedEntry.ImageCommand;

    private readonly JsonRaftSerializer? _json = serializer as JsonRaftSerializer;
    private bool _checksUnknownMembers = true;

    private enum OlderForm
    {
        Plain,
        Legacy,

        /// <summary>The legacy form, while a node of release 0.3.0 may read it as if it were plain.</summary>
        LegacyReadableAsPlain,
    }

    /// <summary>Writes and reads images; null for a custom serializer.</summary>
    public ImageFormat? Image => field ??= _json is null ? null : CreateImageFormat(_json);

    /// <summary>Writes and reads the legacy form; null for a custom serializer.</summary>
    public LegacyFormat? Legacy => field ??= _json?.Extend(typeof(T), initial: null);

    private bool HasCustomSerializer => Image is null;

    private bool IsCompiledForImages => Image is { Catalog.EarlierRelease: null };

    // Like Legacy, but throws if the JSON has data for a property or field that the type lacks.
    private LegacyFormat StrictLegacy => field ??= _json!.Extend(typeof(T), initial: null, isStrict: true);

    public bool IsImage(ReadOnlySpan<byte> bytes) => _json is not null && bytes is [ImageMarker, ..];

    /// <summary>Returns the header, followed by the value in the newest form.</summary>
    /// <exception cref="SerializationException">The value cannot be stored exactly.</exception>
    public byte[] Encode(T value, ReadOnlySpan<byte> header = default)
    {
        try
        {
            return HasCustomSerializer ? EncodeCustom(value, header) : EncodeImage(value, header);
        }
        catch (SerializationException exception)
        {
            throw new SerializationException($"The value cannot be stored: {exception.Message}", exception);
        }
    }

    /// <summary>Returns the header, followed by the value in the legacy form.</summary>
    /// <exception cref="SerializationException">A node with the oldest protocol version would lose data.</exception>
    public byte[] EncodeLegacy(T value, ReadOnlySpan<byte> header, int oldestProtocol)
    {
        bool allNodesReadLegacy = oldestProtocol >= NodeCodec.TypedProtocol;
        return EncodeOlder(value, header, allNodesReadLegacy ? OlderForm.Legacy : OlderForm.LegacyReadableAsPlain);
    }

    /// <summary>Returns the header, followed by the value in the plain form.</summary>
    /// <exception cref="SerializationException">That form would lose data.</exception>
    public byte[] EncodePlain(T value, ReadOnlySpan<byte> header) => EncodeOlder(value, header, OlderForm.Plain);

    /// <summary>
    /// Reads plain or legacy bytes back, and throws if data is lost. Losing only a comparer, a runtime type or object
    /// identity causes a warning, because applications of the earlier releases rely on such values being accepted.
    /// </summary>
    /// <exception cref="SerializationException">The reader loses data.</exception>
    public void VerifyRoundTrip(T value, ReadOnlyMemory<byte> bytes, IRaftSerializer reader)
    {
        T copy = reader.FromBytes<T>(bytes);

        // The first comparison includes types, comparers and identity. The second looks only at the content.
        if (Image!.FindDifference(value, copy, ImageDetail.State) is not { } changed)
            return;

        if (Image.FindDifference(value, copy, ImageDetail.Content) is { } lost)
            throw new SerializationException($"{lost} is not restored.");

        Image.Warn($"Until the upgrade is complete, {changed} arrives without its own type, comparer or identity.");
    }

    /// <summary>Reads an image, or else the legacy form.</summary>
    public T Decode(ReadOnlyMemory<byte> bytes) =>
        IsImage(bytes.Span) ? DecodeImage(bytes.Span) : DecodeWith(Legacy ?? serializer, bytes);

    /// <summary>Reads an image, or else the plain form, as in a log entry of release 0.3.0.</summary>
    public T DecodePlain(ReadOnlyMemory<byte> bytes) =>
        IsImage(bytes.Span) ? DecodeImage(bytes.Span) : DecodeWith(serializer, bytes);

    private ImageFormat CreateImageFormat(JsonRaftSerializer json) =>
        new(json.Describe(typeof(T), owner, ImagePurpose.Value), typeof(T), logger)
        {
            // An application compiled for release 0.4.0 or earlier expects a member of type object to be read as a
            // JsonElement, and not as its original type.
            HasUntypedObjects = json.IsEarlierProgram(owner),
            HasOlderReaders = hasOlderReaders,
        };

    private byte[] EncodeImage(T value, ReadOnlySpan<byte> header) =>
        Image!.ToBytes(value, header.IsEmpty ? [ImageMarker] : [.. header, ImageMarker]);

    /// <summary>Checks only that the bytes are readable, because the serializer may omit data on purpose.</summary>
    private byte[] EncodeCustom(T value, ReadOnlySpan<byte> header)
    {
        byte[] bytes = serializer.ToBytes(value, header);
        serializer.ReadBack(new MemoryStream(bytes, header.Length, bytes.Length - header.Length), value);
        return bytes;
    }

    private byte[] EncodeOlder(T value, ReadOnlySpan<byte> header, OlderForm form)
    {
        if (HasCustomSerializer)
            return Encode(value, header);

        try
        {
            IRaftSerializer format = form == OlderForm.Plain ? serializer : Legacy!;
            byte[] bytes = format.ToBytes(value, header);
            ReadOnlyMemory<byte> json = bytes.AsMemory(header.Length);
            VerifyRoundTrip(value, json, reader: format);
            if (form == OlderForm.LegacyReadableAsPlain)
                VerifyRoundTrip(value, json, reader: serializer);

            return bytes;
        }
        catch (Exception exception) when (exception is not OutOfMemoryException)
        {
            ThrowIfNewestFormFailsToo(value);
            throw new SerializationException(
                $"An earlier release would lose a part of the value: {exception.Message} It is accepted as it is once "
                + $"all members are upgraded and {nameof(RaftNodeOptions.AllowDowngrade)} is off.", exception);
        }
    }

    private void ThrowIfNewestFormFailsToo(T value) => Encode(value);

    private T DecodeImage(ReadOnlySpan<byte> bytes) => (T)Image!.Read(bytes[1..])!;

    private T DecodeWith(IRaftSerializer reader, ReadOnlyMemory<byte> bytes)
    {
        T value = reader.FromBytes<T>(bytes);
        if (_checksUnknownMembers && IsCompiledForImages)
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
            StrictLegacy.FromBytes<T>(bytes);
        }
        catch (JsonException exception)
        {
            bool wasLogged = Image!.Warn(
                $"A value of release 0.4.0 or earlier is read only in part. {exception.Message} If a member was "
                + "renamed, give the new one the old name in [JsonPropertyName].");

            // Nothing is logged until the node has a logger, so a later value must then be checked again.
            _checksUnknownMembers = !wasLogged;
        }
        catch (Exception exception) when (exception is not OutOfMemoryException)
        {
            _checksUnknownMembers = false; // the check itself has failed
        }
    }
}
