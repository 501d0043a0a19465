using System.Runtime.Serialization;
using System.Text.Json;
using Microsoft.Extensions.Logging;

namespace Raft.Storage.Serialization;

/// <summary>Serializes commands, stored results or dictionary values.</summary>
/// <remarks>
/// If the application has passed JSON options, stored data has one of three forms, of which Encode writes the first:
/// <code>
/// form     since release   read by               content
/// image    0.5.0           Decode, DecodeImage   a marker, then the exact object graph as JSON
/// legacy   0.4.0           Decode                plain, plus the fields that seem to hold data
/// plain    0.3.0           DecodePlain           what System.Text.Json writes with those options
/// </code>
/// If it has a custom serializer instead, all of these methods use that serializer.
/// </remarks>
/// <param name="serializer">The application's serializer.</param>
/// <param name="owner">The class of the state machine.</param>
/// <param name="logger">Gets warnings.</param>
/// <param name="purpose">Decides how strictly images are read.</param>
internal sealed class ValueCodec<T>(
    IRaftSerializer serializer, Type owner, Func<ILogger> logger, ImagePurpose purpose = ImagePurpose.Value)
{
    private readonly JsonRaftSerializer? _json = serializer as JsonRaftSerializer;
    private bool _checksUnknownMembers = true;

    /// <summary>Writes and reads images; null for a custom serializer.</summary>
    public ImageFormat? Image => field ??= _json is null ? null : CreateImageFormat(_json);

    /// <summary>Writes and reads the legacy form; null for a custom serializer.</summary>
    public LegacyFormat? Legacy => field ??= _json?.Extend(typeof(T), initial: null);

    private bool HasCustomSerializer => Image is null;

    // Like Legacy, but throws if the JSON has data for a property or field that the type lacks.
    private LegacyFormat StrictLegacy => field ??= _json!.Extend(typeof(T), initial: null, isStrict: true);

    public bool IsImage(ReadOnlySpan<byte> bytes) => _json is not null && bytes is [ImageFormat.Marker, ..];

    /// <summary>Returns the header, followed by the value.</summary>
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

    /// <summary>Reads an image, or else the legacy form.</summary>
    public T Decode(ReadOnlyMemory<byte> bytes) =>
        IsImage(bytes.Span) ? DecodeImage(bytes.Span) : DecodeWith(Legacy ?? serializer, bytes);

    /// <summary>Reads the plain form, as in a log entry of release 0.3.0.</summary>
    public T DecodePlain(ReadOnlyMemory<byte> bytes) => DecodeWith(serializer, bytes);

    /// <summary>Reads the image that follows the first byte.</summary>
    public T DecodeImage(ReadOnlySpan<byte> bytes) => (T)Image!.Read(bytes[1..])!;

    private ImageFormat CreateImageFormat(JsonRaftSerializer json) =>
        new(json.Describe(typeof(T), owner, purpose), typeof(T), logger);

    private byte[] EncodeImage(T value, ReadOnlySpan<byte> header) =>
        Image!.ToBytes(value, header.IsEmpty ? [ImageFormat.Marker] : [.. header, ImageFormat.Marker]);

    /// <summary>Checks only that the bytes are readable, because the serializer may omit data on purpose.</summary>
    private byte[] EncodeCustom(T value, ReadOnlySpan<byte> header)
    {
        byte[] bytes = serializer.ToBytes(value, header);
        serializer.ReadBack(new MemoryStream(bytes, header.Length, bytes.Length - header.Length), value);
        return bytes;
    }

    private T DecodeWith(IRaftSerializer reader, ReadOnlyMemory<byte> bytes)
    {
        T value = reader.FromBytes<T>(bytes);
        if (_checksUnknownMembers && !HasCustomSerializer)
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
