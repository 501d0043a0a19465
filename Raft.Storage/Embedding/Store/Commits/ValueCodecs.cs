using System.Collections.Concurrent;
using System.Security.Cryptography;
using System.Text;
using Microsoft.Extensions.Logging;
using Raft.Storage.Typed;

namespace Raft.Storage.Store;

/// <summary>The formats of a store's values, results and requests, one for each type. Thread-safe.</summary>
internal sealed class ValueCodecs(IRaftSerializer serializer, Func<ILogger> logger)
{
    public const int HashSize = 16;

    private readonly ConcurrentDictionary<Type, object> _ofTables = new();
    private readonly ConcurrentDictionary<Type, object> _ofResults = new();
    private readonly ConcurrentDictionary<Type, ImageFormat> _ofRequests = new();

    /// <summary>The format of a dictionary with values of this type.</summary>
    /// <exception cref="ArgumentException">The JSON options have no metadata for the type.</exception>
    public ValueCodec<T> OfTable<T>() =>
        (ValueCodec<T>)_ofTables.GetOrAdd(typeof(T), static (_, self) => self.CreateChecked<T>(), this);

    /// <summary>The type needs no metadata, because the program creates such results, so trimming keeps it.</summary>
    public ValueCodec<T> OfResult<T>() =>
        (ValueCodec<T>)_ofResults.GetOrAdd(typeof(T), static (_, self) => self.Create<T>(), this);

    /// <summary>
    /// Hashes all fields of a request, also with a custom serializer, which need not know its type. The name of an
    /// anonymous type changes from build to build, and is left out.
    /// </summary>
    /// <exception cref="System.Runtime.Serialization.SerializationException">It cannot be serialized.</exception>
    public byte[] HashOf(object? request)
    {
        if (request?.GetType() is not { } type)
            return new byte[HashSize];

        ImageFormat format = _ofRequests.GetOrAdd(type, static (key, self) => self.CreateForRequest(key), this);
        byte[] name = type.IsGenerated() ? [] : Encoding.UTF8.GetBytes(type.Name);
        return SHA256.HashData(format.ToBytes(request, header: name))[..HashSize];
    }

    private ValueCodec<T> CreateChecked<T>()
    {
        if (BuiltInJson.Default.GetTypeInfo(typeof(T)) is null)
            (serializer as JsonRaftSerializer)?.EnsureKnown(typeof(T));

        return Create<T>();
    }

    private ValueCodec<T> Create<T>() => new(serializer, typeof(RaftDictionary<T>), logger);

    private ImageFormat CreateForRequest(Type type)
    {
        JsonRaftSerializer json = serializer as JsonRaftSerializer ?? new JsonRaftSerializer(BuiltInJson.Fallback);
        return new ImageFormat(json.Describe(type, owner: type, ImagePurpose.Value), type, logger);
    }
}
