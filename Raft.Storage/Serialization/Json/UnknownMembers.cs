using System.Diagnostics.CodeAnalysis;
using System.Runtime.CompilerServices;
using System.Text.Json;
using System.Text.Json.Serialization;
using System.Text.Json.Serialization.Metadata;

namespace Raft.Storage.Serialization;

/// <summary>
/// Makes deserialization fail if it would silently drop data, because the JSON has a property that the class (the
/// holder) lacks. An unknown property with an empty value, such as null or 0, is accepted.
/// </summary>
/// <remarks>
/// System.Text.Json stores extension data through the IDictionary indexer, which this class intercepts.
/// </remarks>
internal sealed class UnknownMembers(Type holder) : Dictionary<string, JsonElement>, IDictionary<string, JsonElement>
{
    JsonElement IDictionary<string, JsonElement>.this[string key]
    {
        get => this[key];
        set
        {
            if (value.GetRawText() is not ("null" or "0" or "false" or "\"\"" or "[]" or "{}"))
                throw new JsonException($"The data has a member '{key}', which {holder.DisplayName()} lacks.");
        }
    }

    /// <summary>
    /// Gives a contract an extension-data property, into which the serializer puts all unknown members. The setter
    /// above checks them and keeps nothing, so one instance serves all objects. That needs reflection; without it,
    /// even empty unknown members are refused. A type's own setting for unmapped members stays in force.
    /// </summary>
    [UnconditionalSuppressMessage("Trimming", "IL2026", Justification = "Trimming turns the feature switch off.")]
    public static void RefuseData(JsonTypeInfo json)
    {
        if (RuntimeFeature.IsDynamicCodeSupported && JsonSerializer.IsReflectionEnabledByDefault
            && json.UnmappedMemberHandling is null
            && json.Options.UnmappedMemberHandling == JsonUnmappedMemberHandling.Skip)
        {
            UnknownMembers members = new(json.Type);

            // The name "#" is a placeholder: an extension-data property does not appear in the JSON.
            JsonPropertyInfo rest = json.CreateJsonPropertyInfo(typeof(IDictionary<string, JsonElement>), "#");
            (rest.IsExtensionData, rest.Get, rest.Set) = (true, _ => members, (_, _) => { });
            json.Properties.Add(rest);
        }
        else
        {
            json.UnmappedMemberHandling ??= JsonUnmappedMemberHandling.Disallow;
        }
    }
}
