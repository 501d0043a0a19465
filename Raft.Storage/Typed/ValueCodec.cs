using System.Runtime.Serialization;
using Microsoft.Extensions.Logging;

namespace Raft.Storage.Typed;

/// <summary>
/// Serializes values of one type, and reads each back before it is used. With JSON the copy must equal the value. With
/// a custom serializer it must only be readable, because it is unknown what that serializer omits on purpose.
/// </summary>
internal sealed class ValueCodec<T>
{
    /// <param name="serializer">The program's serializer.</param>
    /// <param name="initial">The initial state, if <typeparamref name="T"/> is the type of a state.</param>
    public ValueCodec(IRaftSerializer serializer, object? initial = null)
    {
        Json = (serializer as JsonRaftSerializer)?.Extend(typeof(T), initial);
        Serializer = Json ?? serializer;
    }

    /// <summary>Null for a custom serializer.</summary>
    public JsonFormat? Json { get; }

    public IRaftSerializer Serializer { get; }

    /// <summary>Returns the header, followed by the serialized value.</summary>
    /// <exception cref="SerializationException">The value would not be read back as it is.</exception>
    public byte[] Encode(
        T value, ReadOnlySpan<byte> header = default, ValueAspects aspects = ValueAspects.Value, ILogger? logger = null)
    {
        byte[] bytes = Serializer.ToBytes(value, header);
        using MemoryStream written = new(bytes, header.Length, bytes.Length - header.Length, writable: false);
        return FindLoss(value, Serializer, written, aspects, logger) is { } loss
            ? throw new SerializationException($"The value cannot be stored: {loss}") : bytes;
    }

    public T Decode(ReadOnlyMemory<byte> bytes) => Serializer.FromBytes<T>(bytes);

    /// <summary>Reads a value back, and describes what it has lost; null if nothing.</summary>
    public string? FindLoss(
        T value, IRaftSerializer reader, Stream written, ValueAspects aspects, ILogger? logger = null)
    {
        try
        {
            T copy = reader.Deserialize<T>(written);
            return copy is null && value is not null
                ? $"{typeof(T).DisplayName()} is read back as null."
                : Json?.FindDifference(value, copy, aspects, logger);
        }
        catch (Exception exception)
        {
            return Json?.Shapes.FindFault()
                ?? $"{typeof(T).DisplayName()} cannot be read back: {exception.GetBaseException().Message}";
        }
    }
}
