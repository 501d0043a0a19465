using System.Buffers.Binary;
using System.Collections.Concurrent;
using Microsoft.Extensions.Logging;
using Raft.Storage.Serialization;

namespace Raft.Storage.Store;

/// <summary>The formats of a store's values, results and requests, one for each type. Thread-safe.</summary>
internal sealed class ValueCodecs(IRaftSerializer serializer, Func<ILogger> logger)
{
    private readonly ConcurrentDictionary<Type, object> _ofTables = new();
    private readonly ConcurrentDictionary<Type, object> _ofResults = new();
    private readonly ConcurrentDictionary<Type, ShapeCatalog> _ofRequests = new();

    /// <summary>The format of a dictionary with values of this type.</summary>
    /// <exception cref="ArgumentException">The JSON options have no metadata for the type.</exception>
    public ValueCodec<T> OfTable<T>() =>
        (ValueCodec<T>)_ofTables.GetOrAdd(typeof(T), static (_, self) => self.CreateChecked<T>(), this);

    /// <summary>The type needs no metadata, because the program creates such results, so trimming keeps it.</summary>
    public ValueCodec<T> OfResult<T>() =>
        (ValueCodec<T>)_ofResults.GetOrAdd(typeof(T), static (_, self) => self.Create<T>(), this);

    /// <summary>Hashes the fields of a request, also with a custom serializer, which need not know its type.</summary>
    /// <inheritdoc cref="RequestHash.Of" path="/exception"/>
    public byte[] HashOf(object? request)
    {
        byte[] hash = new byte[RequestHash.Size];
        if (request is null)
            return hash;

        ShapeCatalog catalog =
            _ofRequests.GetOrAdd(request.GetType(), static (type, self) => self.Describe(type), this);
        BinaryPrimitives.WriteUInt128LittleEndian(hash, new RequestHash(catalog).Of(request));
        return hash;
    }

    private ValueCodec<T> CreateChecked<T>()
    {
        if (BuiltInJson.Default.GetTypeInfo(typeof(T)) is null)
            (serializer as JsonRaftSerializer)?.EnsureKnown(typeof(T));

        return Create<T>();
    }

    private ValueCodec<T> Create<T>() => new(serializer, typeof(RaftDictionary<T>), logger);

    private ShapeCatalog Describe(Type type) =>
        new StateTypes(serializer, type, owner: type, logger).Json.Describe(type, owner: type, ImagePurpose.Value);
}
