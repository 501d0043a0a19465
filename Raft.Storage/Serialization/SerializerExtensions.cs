using System.Runtime.InteropServices;
using System.Runtime.Serialization;

namespace Raft.Storage.Serialization;

/// <summary>Applies an <see cref="IRaftSerializer"/> to bytes in memory.</summary>
internal static class SerializerExtensions
{
    public static byte[] ToBytes<T>(this IRaftSerializer serializer, T value, ReadOnlySpan<byte> header = default)
    {
        using MemoryStream stream = new();
        stream.Write(header);
        serializer.Serialize(stream, value);
        return stream.ToArray();
    }

    /// <summary>Null if the serializer fails.</summary>
    public static byte[]? TryToBytes<T>(this IRaftSerializer serializer, T value)
    {
        try
        {
            return serializer.ToBytes(value);
        }
        catch (Exception exception) when (exception is not OutOfMemoryException)
        {
            return null;
        }
    }

    /// <exception cref="SerializationException">The serializer cannot read what it has written.</exception>
    public static void ReadBack<T>(this IRaftSerializer serializer, Stream written, T value)
    {
        try
        {
            if (serializer.Deserialize<T>(written) is null && value is not null)
                throw new InvalidDataException("It becomes null.");
        }
        catch (Exception exception)
        {
            throw new SerializationException(
                $"{typeof(T).DisplayName()} cannot be read back: {exception.GetBaseException().Message}", exception);
        }
    }

    public static T FromBytes<T>(this IRaftSerializer serializer, ReadOnlyMemory<byte> bytes)
    {
        ArraySegment<byte> array =
            MemoryMarshal.TryGetArray(bytes, out ArraySegment<byte> backing) ? backing : bytes.ToArray();
        using MemoryStream stream = new(array.Array!, array.Offset, array.Count, writable: false);
        return serializer.Deserialize<T>(stream);
    }
}
